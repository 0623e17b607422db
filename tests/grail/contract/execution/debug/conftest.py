from sample_apps.debugged_apps import _town, town  # noqa: F401  (fixtures)
