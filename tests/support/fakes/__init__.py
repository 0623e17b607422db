"""Stand-ins for chains, nodes, transports, passkeys and AWS."""
