// Command ingest runs the ingest service.
package main

import (
	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/boot/database"
	"github.com/apiary-relay/apiary/services/ingest"
)

func main() { boot.Main(ingest.Describe(&ingest.Config{}), &database.Connector{}) }
