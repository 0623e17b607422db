"""The one reader of tables: prices, lists and maps from CSV, JSON, pandas and Python.

`sources.read_table` returns a `table.InputTable`. It knows layouts, but not what a column means.
"""
