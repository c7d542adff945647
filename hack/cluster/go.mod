module github.com/sidenote-dev/sidenote/hack/cluster

go 1.27.0

toolchain go1.27.5
