# The program that runs campaigns. It links glibc dynamically, since it answers for glibc's clock and
# entropy by itself, so it needs a base image with one that is not older than the build machine's.
#   scenarios/campaign/build
#   docker build -t scenarios:dev -f scenarios/campaign/Dockerfile target/guided
# After `cargo build --release -p scenarios`, which is sooner done, target/release will do as well.
FROM debian:trixie-slim
COPY scenarios /usr/local/bin/scenarios
USER 65532:65532
WORKDIR /tmp
ENTRYPOINT ["scenarios"]
