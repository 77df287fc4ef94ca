services:
  db:
    image: shop-db
    build: { context: ., dockerfile: db.Dockerfile }
    volumes: ["db:/var/lib/postgresql/db"]
    # On the disk, a torn lock file of the socket would prevent the next start.
    tmpfs: /tmp
    healthcheck:
      # The pg_isready on the PATH is a slow wrapper in Perl.
      test: [CMD, /usr/lib/postgresql/17/bin/pg_isready, --host, 127.0.0.1]
      interval: 1s
      retries: 30
    # On SIGTERM, PostgreSQL would wait for all its clients.
    stop_signal: SIGINT

  api:
    image: shop-api
    build: { context: ., dockerfile: api.Dockerfile }
    # Seedbed names them api-1 and api-2, as pay.py expects. Docker puts the project's name before that.
    deploy: { replicas: 2 }
    environment:
      FIXED: ${FIXED:-no}
    depends_on:
      db: { condition: service_healthy }
    healthcheck:
      test: [CMD, bash, -c, ": </dev/tcp/127.0.0.1/8000"]
      interval: 1s
      retries: 30

  client:
    image: shop-test
    build: { context: ., dockerfile: test.Dockerfile }
    depends_on:
      api: { condition: service_healthy }

volumes:
  db:
