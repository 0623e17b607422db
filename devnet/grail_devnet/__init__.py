"""A Grail network on your machine: a Bitcoin node and the operators, all real processes."""

import grail as grail  # this import lets moved modules be imported by their old names
