package serve

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/boot/database"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	"github.com/apiary-relay/apiary/services/apiary"
)

// Config holds the settings of "apiary serve".
type Config struct {
	boot.DataConfig         `embed:""`
	Communities             string             `help:"YAML file that declares communities. The server applies it at startup, and creates no community for localhost." placeholder:"FILE"`
	OwnerLink               bool               `help:"Print a single-use link at startup that makes its visitor an owner of the localhost community." env:"-"`
	DisableDefaultCommunity bool               `help:"Do not create an open community for localhost. Set this behind a proxy." advanced:""`
	Postgres                database.Connector `embed:"" prefix:"postgres." group:"Postgres"`
	Services                apiary.Config      `embed:""`
	Process                 boot.Config        `embed:""`
}

// natsMemory is the minimum memory limit of the embedded NATS server, which holds presence.
const natsMemory = 512 << 20

// gcPercent trades a little CPU time for memory. The all-in-one usually shares a small machine with its
// database, and has no container limit from which Go could tell that memory is scarce.
const gcPercent = 50

// autoAdmin is a value of admin.listen that selects the default port if it is free, and any free
// port otherwise.
const autoAdmin = "auto"

// DefaultConfig returns the defaults that differ from those of the separate programs. Parsing fills
// in the other fields.
func DefaultConfig() Config {
	var c Config
	c.Process.Log.Level = telemetry.Level(telemetry.LevelNotice)
	c.Process.Admin.Listen = autoAdmin
	c.Process.Drain.Timeout = 4 * time.Second
	c.Process.StartTimeout = 5 * time.Minute // allows for Postgres crash recovery
	// Each connection costs up to 15 MB on this machine. With fewer, one person's queries could hold nearly
	// all of search's.
	c.Postgres.MaxConns = 8
	c.Postgres.MaxIdleTime = 20 * time.Second // so that memory does not stay at the size of the last burst
	// Stay within postgres.max-conns, so that most queries wait in the gateway's queue, which is fair by person.
	c.Services.Gateway.MaxQueries = 8
	return c
}
