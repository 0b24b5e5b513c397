// Command search runs the search service.
package main

import (
	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/boot/database"
	"github.com/apiary-relay/apiary/services/search"
)

func main() { boot.Main(search.Describe(&search.Config{}), &database.Connector{MaxConns: 16}) }
