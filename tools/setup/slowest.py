#!/usr/bin/env python3
"""Prints the slowest packages and tests of a run, by their wall time. Parallel tests overlap.

usage: slowest.py FILE     FILE has the output of "go test -json"
"""
import json
import sys

ROWS = 10

packages = []
tests = []
with open(sys.argv[1], encoding="utf-8") as events:
    for event in map(json.loads, events):
        if event["Action"] != "pass":
            continue
        package = event["Package"].removeprefix("github.com/apiary-relay/apiary/")
        test = event.get("Test")
        if test is None:
            packages.append((event["Elapsed"], package))
        elif "/" not in test:
            tests.append((event["Elapsed"], f"{package} {test}"))

for title, rows in ("slowest packages", packages), ("slowest tests", tests):
    print(title)
    for seconds, name in sorted(rows, reverse=True)[:ROWS]:
        print(f"{seconds:5.0f} s  {name}")
