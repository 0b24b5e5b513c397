// Command ingest runs the ingest service.
package main

import (
	"github.com/apiary-relay/apiary/pkg/boot"
	"github.com/apiary-relay/apiary/pkg/boot/database"
	"github.com/apiary-relay/apiary/services/ingest"
)

func main() { boot.Main(ingest.Describe(&ingest.Config{}), &database.Connector{}) }
