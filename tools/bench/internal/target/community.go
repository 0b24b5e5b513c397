package target

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/apiary-relay/apiary/pkg/rpc"
	"github.com/apiary-relay/apiary/pkg/serviceauth"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/tools/internal/topology"
)

// GatewayCredentials returns credentials for calling the other services as the gateway does.
func (c *Cluster) GatewayCredentials() (*serviceauth.Credentials, error) {
	keys, err := serviceauth.LoadKeyring(filepath.Dir(c.Plan.OperatorKey), "gateway")
	if err != nil {
		return nil, err
	}
	return serviceauth.New(keys.Config("gateway"))
}

// CommunityID returns the ID of the localhost community, which differs between clusters.
func (c *Cluster) CommunityID(ctx context.Context) (int64, error) {
	credentials, err := c.GatewayCredentials()
	if err != nil {
		return 0, err
	}
	i := slices.IndexFunc(c.Plan.Inner, func(p topology.Process) bool { return p.Service == "search" })
	conn, err := rpc.Dial(c.Plan.Inner[i].Address, rpc.Deps{Credentials: credentials, Service: "search"})
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	search := searchv1.NewSearchServiceClient(conn)
	resp, err := search.ResolveCommunity(ctx, &searchv1.ResolveCommunityRequest{Host: "localhost"})
	if err != nil {
		return 0, fmt.Errorf("resolve the localhost community: %w", err)
	}
	return resp.GetCommunity(), nil
}
