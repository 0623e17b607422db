"""Plans and sends the steps of one transaction with several actions."""
