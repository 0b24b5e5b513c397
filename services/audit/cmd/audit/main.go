// Command audit runs the audit service.
package main

import (
	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/boot/database"
	"github.com/apiary-relay/apiary/services/audit"
)

func main() { boot.Main(audit.Describe(&audit.Config{}), &database.Connector{}) }
