FROM debian:trixie-slim
RUN apt-get update && apt-get install -y --no-install-recommends postgresql \
    && pg_dropcluster 17 main && apt-get distclean
USER postgres
WORKDIR /var/lib/postgresql
COPY db.sh .
RUN sh db.sh init
CMD ["sh", "db.sh", "serve", "0.0.0.0"]
