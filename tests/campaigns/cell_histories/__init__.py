"""After any history of cells, a deploy must equal "Restart and Run All", or warn, or raise.

    PYTHONPATH=tests/campaigns python -m cell_histories SEED COUNT [--jupyter] [--chain]

`notebooks` has the apps, `histories` draws and judges what an author does with them, and `kernels`
runs the cells.
"""
