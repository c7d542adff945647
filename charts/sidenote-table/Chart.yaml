apiVersion: v2
name: sidenote-table
description: Sidenote's table server, which stores model requests and responses in an inference table with a web UI
home: https://github.com/sidenote-dev/sidenote
# The release script sets the version.
version: 0.0.0
appVersion: devel
