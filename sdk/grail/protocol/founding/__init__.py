"""The public texts with which independent operators found a network, and change its roster."""
