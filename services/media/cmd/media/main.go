// Command media runs the media service.
package main

import (
	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/boot/database"
	"github.com/apiary-relay/apiary/services/media"
)

func main() { boot.Main(media.Describe(&media.Config{}), &database.Connector{}) }
