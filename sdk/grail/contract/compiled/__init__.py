"""A compiled app as data, with which a wallet uses the app without its class.

- `description`, `execution_paths`, `claims`, `stored_payees`: methods, paths and rules as data.
- `private_calls`: which calls should hide their caller.
- `app_bytes`, `compression`: their encoding. `description_checks`: checks of untrusted ones.
- `parsed_cache`, `cache_entry`: large descriptions that have passed those checks, on disk.
"""
