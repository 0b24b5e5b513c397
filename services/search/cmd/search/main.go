// Command search runs the search service.
package main

import (
	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/boot/database"
	"github.com/apiary-relay/apiary/services/search"
)

// maxConns keeps about one core of search busy. Each further connection must plan every statement again, and
// it is first used when Postgres can least afford that (ADR 157).
const maxConns = 8

func main() { boot.Main(search.Describe(&search.Config{}), &database.Connector{MaxConns: maxConns}) }
