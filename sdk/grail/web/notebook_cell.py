"""Renders the web UI for a notebook's cell, in the form that the notebook's editor can show.

A kernel cannot see whether a frame has loaded, and does not recognize every editor. So each frame
has advice below it.
"""

from __future__ import annotations

import os
import sys

from grail.display import notebook, page, tag
from grail.markup.card import heading, pad
from grail.web.codespace import Codespace

HEIGHT = 900

COLAB_ADVICE = (
    "Show net, a wallet, an app or a receipt in a cell instead. For the web UI, download the "
    "notebook, and run it in JupyterLab on your own machine."
)
UNREACHABLE = (
    "If the frame is empty, try the link. If that fails too, your browser cannot reach the machine "
    "that runs this notebook. Install grail-pro where Jupyter's server runs, and restart the "
    "server: it then shows the web UI on its own port."
)
UNREACHABLE_ON_WINDOWS = "If the frame is empty, use a browser on the machine that runs Jupyter."
UNREACHABLE_IN_VS_CODE = (
    "If the frame is empty, use the link. If the kernel runs on another machine or in a container, "
    "first forward port {port} to localhost, in VS Code's Ports view or with ssh -L."
)
UNREACHABLE_IN_CODESPACE = (
    "If the frame is empty, open the link once, so that GitHub signs you in, and run the cell "
    "again. If the link fails too, add port {port} in the Ports view, and keep it private. "
    "In VS Code on the desktop, net.page().url works too."
)
UNREACHABLE_IN_OTHER_EDITORS = (
    "If the frame is empty in your editor, open net.page().url on the kernel's machine."
)


def render_web_ui_cell(
    port: int, token: str, jupyter_prefix: str | None, codespace: Codespace | None = None
) -> str:
    """Render the cell. `jupyter_prefix` is the path below which Jupyter forwards, if it does."""
    url = f"http://localhost:{port}/{token}/"
    # VS Code shows outputs at an origin of its own, where a path does not lead to Jupyter.
    if jupyter_prefix and not _is_run_by_vs_code():
        url = f"{jupyter_prefix}{port}/{token}/"
        advice = UNREACHABLE_IN_OTHER_EDITORS
    elif "google.colab" in sys.modules:
        return page(heading("The web UI is not available on Google Colab"), pad(COLAB_ADVICE))
    elif codespace is not None:
        url = f"{codespace.format_origin(port)}/{token}/"
        advice = UNREACHABLE_IN_CODESPACE.format(port=port)
    elif _is_run_by_vs_code() or "VSCODE_PID" in os.environ:
        advice = UNREACHABLE_IN_VS_CODE.format(port=port)
    else:
        advice = UNREACHABLE_ON_WINDOWS if sys.platform == "win32" else UNREACHABLE
    frame = tag("iframe", src=url, width="100%", height=HEIGHT, title="the network")
    link = tag("a", "in a new tab", href=url, target="_blank")
    return page(frame, pad("Open it ", link, ". ", advice))


def _is_run_by_vs_code() -> bool:
    """Whether VS Code has sent the running cell, or has set up this kernel.

    Environment variables cannot tell: a JupyterLab that was started from VS Code may inherit them.
    """
    variables = getattr(notebook.get_ipython_shell(), "user_ns", {})
    cell_id, _ = notebook.get_running_cell()
    return cell_id.startswith("vscode-notebook-cell:") or "__vsc_ipynb_file__" in variables
