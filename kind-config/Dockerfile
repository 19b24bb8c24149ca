# Contains only the static operator binary: no shell, no libc, and no base image to pull or patch.
# `kind-config/static` builds the binary and `kind-config/image` this image. `kind-config/archive` builds it without Docker.
FROM scratch
COPY operator /operator
USER 65532:65532
ENTRYPOINT ["/operator"]
CMD ["run"]
