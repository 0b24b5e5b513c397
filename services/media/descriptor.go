package media

import (
	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/boot/database"
	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// Role is the service's database role.
const Role = "apiary_media"

// Describe returns the descriptor of the service. cfg is read when the service is constructed.
func Describe(cfg *Config) boot.Descriptor {
	return boot.Descriptor{
		Name:        "media",
		Summary:     "Stores and serves files (Blossom) and Git repositories.",
		Config:      cfg,
		Database:    boot.Database{Role: Role},
		Peers:       []string{"ingest"},
		Requires:    []string{"object-store"},
		Prefers:     []string{"ingest"},
		UsesDataDir: true,
		Callers: rpc.Callers{serviceauth.Operator: {
			importerv1.FileService_ServiceDesc.ServiceName, importerv1.RepositoryService_ServiceDesc.ServiceName,
			rpc.HTTP,
		}},
		Stats: clusterstatus.Stats{clusterstatus.Processed: "apiary_media_request_duration_seconds"},
		New: func(env *boot.Env) (lifecycle.Service, error) {
			s, err := New(*cfg, Deps{
				DB: database.Pool(env), Agents: ingestv1.NewAgentServiceClient(env.Peers["ingest"]),
				Relay:    ingestv1.NewRelayServiceClient(env.Peers["ingest"]),
				Writable: database.Writable(env), DataDir: env.DataDir, Log: env.Log, Meter: env.Meter,
				Replicas: env.Replicas,
			})
			if err != nil {
				return nil, err
			}
			env.Checks["object-store"] = s.checkObjectStore
			env.Status.Probes["object-store"] = s.probeObjectStore
			env.Status.Probes["journal"] = s.probeJournal
			env.Status.Probes["store-owner"] = s.probeOwner
			env.Status.Probes["deletion"] = s.probeDeletion
			env.Status.Probes["files"] = probeSample(s.catalog.HasDamagedFiles,
				"uploaded files are missing from the object store, or have the wrong size")
			env.Status.Probes["repositories"] = probeSample(s.catalog.HasDamagedPacks,
				"packs of Git repositories are missing from the object store, or have the wrong size")
			env.Status.Probes["disk"] = s.probeDisk
			env.Status.Probes["quota-usage"] = s.headroom.Probe
			env.Status.Probes["outgoing"] = clusterstatus.ProbeProxies
			env.Status.Settings["media.s3.bucket"] = cfg.S3.Bucket
			return s, nil
		},
	}
}
