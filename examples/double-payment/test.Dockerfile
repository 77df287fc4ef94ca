FROM debian:trixie-slim
RUN apt-get update && apt-get install -y --no-install-recommends python3 && apt-get distclean
# The prefix of a command's name says when it runs.
WORKDIR /opt/antithesis/test/v1/shop
RUN add() { printf '#!/bin/sh\ncd /shop\n%s\n' "$2" >"$1" && chmod +x "$1"; } \
    && add first_accounts 'python3 create_accounts.py' \
    && add singleton_driver_pay 'for copy in 1 2; do SEEDBED_COPY=$copy timeout 9 python3 pay.py & done; wait $!; [ $? = 124 ]' \
    && add eventually_audit 'python3 audit.py'
WORKDIR /shop
COPY audit.py create_accounts.py pay.py shop_client.py ./
CMD if [ "$ANTITHESIS_OUTPUT_DIR" ]; then \
        echo '{"antithesis_setup": {"status": "complete", "details": null}}' >>"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"; \
    fi; exec sleep infinity
