# shellcheck shell=bash
# The environment of .ci/run and "make test-all". Source it from the top directory, with the names of any suites.

export CI=true # a test whose program is missing fails instead of skipping; see pkg/testkit/prereq
export CONTAINERS_CONF=$PWD/tools/setup/containers.conf
tools/setup/packages.sh "$@" || exit
postgres_bin=$(tools/setup/postgres.sh --chart) || exit
PATH=$postgres_bin:$PATH
