"""Runs once, before any fault."""

from shop_client import call

for account in ["account-1", "account-2"]:
    call("api", "/accounts", {"account": account, "cents": 1_000_000})
