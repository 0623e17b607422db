"""Compiles a whole class. Start at `describe` in `pooled_compiler`.

- `traced_app`: traces all methods. `pooled_compiler`: turns a `PooledApp` into a `ZkApp`.
- `earlier_compilers`: how a release may have compiled a class, so that its apps still open.
"""
