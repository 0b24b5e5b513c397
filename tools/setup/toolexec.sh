#!/bin/sh
# Runs the compiler or the linker with less work. The Makefile passes this script to go's -toolexec.
#
# usage: toolexec.sh TOOL ARGUMENTS...

# Most runs end before they would collect garbage.
export GOGC=off GOMEMLIMIT=1GiB

tool=$1
shift
case " $*" in
# A package with test files compiles 40% faster without inlining. Go's build cache does not see this
# flag, so a benchmark passes -gcflags=-l=0 to get its own entry.
*_test.go*) exec "$tool" -l "$@" ;;
*) exec "$tool" "$@" ;;
esac
