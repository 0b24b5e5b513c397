package operator

import (
	"context"
	"encoding/hex"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/rpc"
	"github.com/apiary-relay/apiary/pkg/serviceauth"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// maxMemberCount is the number at which search stops counting members.
const maxMemberCount = 100_000

// Reader lists communities and members through search's DirectoryService.
type Reader struct {
	conn   *grpc.ClientConn
	client searchv1.DirectoryServiceClient
	env    command.Env
	limit  int
}

// DialReader returns a Reader for target (HOST:PORT or unix:///PATH) that prints up to limit rows.
// It connects lazily.
func DialReader(target string, credentials *serviceauth.Credentials, env command.Env, limit int) (*Reader, error) {
	conn, err := rpc.Dial(target, rpc.Deps{Credentials: credentials, Service: "search"})
	if err != nil {
		return nil, err
	}
	return &Reader{conn: conn, client: searchv1.NewDirectoryServiceClient(clientConn{conn}), env: env, limit: limit}, nil
}

// Close closes the connection.
func (r *Reader) Close() error { return r.conn.Close() }

// community is a row of the community list.
type community struct {
	Hosts   []string  `json:"hosts"`
	Name    string    `json:"name"`
	Access  string    `json:"access"`
	Members uint32    `json:"members"`
	Created time.Time `json:"created"`
	// State is active, archived or deleting.
	State string `json:"state"`
	UUID  string `json:"uuid"`
}

func stateOf(c *searchv1.CommunityEntry) string {
	switch {
	case c.GetDeleting():
		return "deleting"
	case c.GetArchiveTime() != nil:
		return "archived"
	}
	return "active"
}

func (c community) row() []any {
	count := strconv.FormatUint(uint64(c.Members), 10)
	if c.Members >= maxMemberCount {
		count += "+"
	}
	return []any{
		strings.Join(c.Hosts, ","), c.Access, c.State, count, date(c.Created), c.Name,
	}
}

// Communities prints the communities, oldest first.
func (r *Reader) Communities(ctx context.Context) error {
	return list(ctx, r, []any{"HOSTS", "ACCESS", "STATE", "MEMBERS", "CREATED", "NAME"},
		func(ctx context.Context, token string, size uint32) ([]community, string, error) {
			page, err := r.client.ListCommunities(ctx, &searchv1.ListCommunitiesRequest{PageToken: token, PageSize: size})
			if err != nil {
				return nil, "", Explain("list communities", "search", err)
			}
			entries := make([]community, len(page.GetCommunities()))
			for i, c := range page.GetCommunities() {
				entries[i] = community{
					Hosts: append([]string{}, c.GetHosts()...), Name: c.GetName(), Access: "open", Members: c.GetMembers(),
					Created: c.GetCreateTime().AsTime(),
					State:   stateOf(c), UUID: c.GetUuid(),
				}
				if c.GetClosed() {
					entries[i].Access = "closed"
				} else if c.GetPublic() {
					entries[i].Access = "public"
				}
			}
			return entries, page.GetNextPageToken(), nil
		})
}

// member is a row of the member list.
type member struct {
	PubKey string    `json:"pubkey"`
	Role   string    `json:"role"`
	Since  time.Time `json:"since"`
}

func (m member) row() []any { return []any{m.PubKey, m.Role, date(m.Since)} }

// Members prints the members of a community, sorted by public key.
func (r *Reader) Members(ctx context.Context, host string) error {
	return list(ctx, r, []any{"PUBKEY", "ROLE", "SINCE"},
		func(ctx context.Context, token string, size uint32) ([]member, string, error) {
			page, err := r.client.ListMembers(ctx, &searchv1.ListMembersRequest{Host: host, PageToken: token, PageSize: size})
			if err != nil {
				return nil, "", Explain("list members of "+host, "search", err)
			}
			entries := make([]member, len(page.GetMembers()))
			for i, m := range page.GetMembers() {
				entries[i] = member{PubKey: hex.EncodeToString(m.GetPubkey()), Role: m.GetRole(), Since: m.GetAddTime().AsTime()}
			}
			return entries, page.GetNextPageToken(), nil
		})
}

// list fetches and prints one page at a time, up to the limit.
func list[E interface{ row() []any }](
	ctx context.Context, r *Reader, header []any,
	read func(ctx context.Context, token string, size uint32) ([]E, string, error),
) error {
	token := ""
	remaining := r.limit
	for first := true; first || (token != "" && remaining > 0); first = false {
		entries, next, err := read(ctx, token, uint32(min(remaining, 1000)))
		if err != nil {
			return err
		}
		if err := command.List(r.env, entries, header, E.row); err != nil {
			return err
		}
		token = next
		remaining -= len(entries)
		header = nil
	}
	if token != "" {
		r.env.Notef("output truncated to %d rows; raise --limit to see more", r.limit)
	}
	return nil
}

func date(t time.Time) string { return t.UTC().Format("2006-01-02 15:04") }
