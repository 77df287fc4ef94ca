version: "3"
x-base: &base
  init: true
  platform: linux
  restart: unless-stopped
services:
  store:
    <<: *base
    image: store:${TAG:-7}
    container_name: store-1
    hostname: main
    user: "5:6"
    group_add: [7, staff]
    working_dir: /data
    stop_signal: SIGINT
    stop_grace_period: 1m1.5s
    ports: ["80:80"]
    labels: [tier=back, bare]
    annotations: {note: é}
    healthcheck: {test: ping, interval: 2s}
    networks:
      back: {ipv4_address: 10.0.0.2, aliases: [cache, store]}
    volumes:
      - ./old:/data
      - data:/data/
      - /scratch
      - ~/keys:/x/../keys:ro
      - {type: bind, source: site, target: /site, read_only: true}
    tmpfs: /run
    configs: [{source: settings, target: /etc/settings}]
    secrets: [token]
    post_start:
      - {command: mkdir "a b", user: root}
  api:
    <<: *base
    build: .
    entrypoint: []
    command: >
      serve --name 'a b'
    environment: [A=1, SET]
    deploy: {replicas: 3, restart_policy: {condition: on-failure}}
    links: ["store:db"]
    depends_on:
      store: {condition: service_healthy}
      setup: {condition: service_completed_successfully}
      spare: {condition: service_started}
      debug: {condition: service_started, required: false}
  setup: {image: setup, depends_on: [store]}
  spare: {image: spare, scale: 0}
  debug: {image: debug, profiles: [tools]}
volumes:
  data:
networks:
  back: {driver: bridge}
configs:
  settings: {file: ./settings}
secrets:
  token: {file: token}
