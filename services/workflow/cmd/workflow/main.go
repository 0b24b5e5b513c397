// Command workflow runs the workflow service.
package main

import (
	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/boot/database"
	"github.com/apiary-relay/apiary/services/workflow"
)

func main() { boot.Main(workflow.Describe(&workflow.Config{}), &database.Connector{}) }
