# Image for running campaigns. The binary links glibc dynamically, because it overrides glibc's clock and
# entropy functions. The base image's glibc must be at least as new as the build machine's.
#   scenarios/campaign/build
#   docker build -t scenarios:dev -f scenarios/campaign/Dockerfile target/guided
# For a faster build, run `cargo build --release -p scenarios` and use target/release as the context.
FROM debian:trixie-slim
COPY scenarios /usr/local/bin/scenarios
USER 65532:65532
WORKDIR /tmp
ENTRYPOINT ["scenarios"]
