FROM debian:trixie-slim
RUN apt-get update && apt-get install -y --no-install-recommends python3 python3-psycopg && apt-get distclean
COPY api.py /shop/
CMD ["python3", "/shop/api.py", "--database", "db"]
