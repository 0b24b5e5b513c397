// Package operator implements the commands of the people who run a relay. They use the operator's
// service key, or direct access to Postgres and the object store.
package operator

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/rpc"
	"github.com/apiary-relay/apiary/pkg/serviceauth"
	"github.com/apiary-relay/apiary/pkg/tenant"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// callTimeout limits one RPC, including the time to connect.
const callTimeout = 15 * time.Second

// Directory changes communities through ingest's DirectoryService and prints the results.
type Directory struct {
	conn   *grpc.ClientConn
	client ingestv1.DirectoryServiceClient
	env    command.Env
}

// Dial returns a Directory for target (HOST:PORT or unix:///PATH) that prints to env. It connects
// lazily.
func Dial(target string, credentials *serviceauth.Credentials, env command.Env) (*Directory, error) {
	conn, err := rpc.Dial(target, rpc.Deps{Credentials: credentials, Service: "ingest"})
	if err != nil {
		return nil, err
	}
	return &Directory{conn: conn, client: ingestv1.NewDirectoryServiceClient(clientConn{conn}), env: env}, nil
}

// Close closes the connection.
func (d *Directory) Close() error { return d.conn.Close() }

// Create holds the arguments of CreateCommunity.
type Create struct {
	Host, Name, Description string
	// Aliases are additional hostnames.
	Aliases []string
	// Access is open, closed or public.
	Access string
	// Owner is a public key, in hex or as npub; it may be empty for an open community.
	Owner string
	// IfMissing makes the call succeed if Host belongs to an existing or deleted community.
	IfMissing bool
}

// CreateCommunity creates a community. It succeeds if an identical one exists, and fails if an
// existing one has different settings.
func (d *Directory) CreateCommunity(ctx context.Context, c Create) error {
	access, err := parseAccess(c.Access)
	if err != nil {
		return err
	}
	request := &ingestv1.CreateCommunityRequest{
		Host: c.Host, Aliases: c.Aliases, Name: c.Name, Description: c.Description, Access: access,
	}
	if c.Owner != "" {
		if request.Owner, err = parsePubKey(c.Owner); err != nil {
			return err
		}
	}
	response, err := d.client.CreateCommunity(ctx, request)
	switch {
	case c.IfMissing && status.Code(err) == codes.AlreadyExists:
		return d.print(c.Host, "existed", "%s", status.Convert(err).Message())
	case err != nil:
		return Explain("create community "+c.Host, "ingest", err)
	}
	differences := response.GetDifferences()
	switch {
	case response.GetCreated():
		return d.print(c.Host, "created", "created %s community %s (%s)", c.Access, canonical(c.Host), cacheNote)
	case len(differences) > 0 && !c.IfMissing:
		return fmt.Errorf("create community %s: already exists with different settings (%s); "+
			"change it with the set, alias, transfer or unarchive command", c.Host, strings.Join(differences, ", "))
	}
	return d.print(c.Host, "existed", "community %s already exists", canonical(c.Host))
}

// Update holds the arguments of UpdateCommunity. Zero fields are remaining unchanged.
type Update struct {
	Host string
	// Access is open, closed or public.
	Access            string
	Name, Description *string
	// UnknownKinds is allow or registry-only.
	UnknownKinds string
	// Agents is admit or refuse.
	Agents string
}

// unknownKinds maps the values of --unknown-kinds.
var unknownKinds = map[string]ingestv1.UnknownKinds{
	"":              ingestv1.UnknownKinds_UNKNOWN_KINDS_UNSPECIFIED,
	"allow":         ingestv1.UnknownKinds_UNKNOWN_KINDS_ALLOW,
	"registry-only": ingestv1.UnknownKinds_UNKNOWN_KINDS_REGISTRY_ONLY,
}

// agents maps the values of --agents.
var agents = map[string]ingestv1.Agents{
	"":       ingestv1.Agents_AGENTS_UNSPECIFIED,
	"admit":  ingestv1.Agents_AGENTS_ADMIT,
	"refuse": ingestv1.Agents_AGENTS_REFUSE,
}

// UpdateCommunity changes a community.
func (d *Directory) UpdateCommunity(ctx context.Context, u Update) error {
	if u == (Update{Host: u.Host}) {
		return command.Usagef("nothing to change; specify --access, --name, --description, --unknown-kinds or --agents")
	}
	kinds, ok := unknownKinds[u.UnknownKinds]
	if !ok {
		return fmt.Errorf("--unknown-kinds must be allow or registry-only, got %q", u.UnknownKinds)
	}
	admission, ok := agents[u.Agents]
	if !ok {
		return fmt.Errorf("--agents must be admit or refuse, got %q", u.Agents)
	}
	access, err := parseAccess(u.Access)
	if err != nil {
		return err
	}
	_, err = d.client.UpdateCommunity(ctx, &ingestv1.UpdateCommunityRequest{
		Host: u.Host, Access: access, Name: u.Name, Description: u.Description, UnknownKinds: kinds, Agents: admission,
	})
	if err != nil {
		return Explain("update community "+u.Host, "ingest", err)
	}
	return d.print(u.Host, "updated", "updated community %s", canonical(u.Host))
}

// InviteOwner prints a single-use invite code for the owner role.
// If url, the community's public URL, is not empty, it prints a link instead.
func (d *Directory) InviteOwner(ctx context.Context, host, url string) error {
	response, err := d.client.InviteOwner(ctx, &ingestv1.InviteOwnerRequest{Host: host})
	if err != nil {
		return Explain("invite an owner to "+host, "ingest", err)
	}
	code := response.GetCode()
	if url == "" {
		return d.env.Print(command.Fields{"code": code}, "%s", code)
	}
	link := strings.TrimSuffix(url, "/") + "/invite/" + code
	return d.env.Print(command.Fields{"code": code, "link": link}, "%s", link)
}

// PutMember adds a member or changes its role.
func (d *Directory) PutMember(ctx context.Context, host, pubkey, role string) error {
	key, err := parsePubKey(pubkey)
	if err != nil {
		return err
	}
	_, err = d.client.PutMember(ctx, &ingestv1.PutMemberRequest{Host: host, Pubkey: key, Role: role})
	if err != nil {
		return Explain("add member to "+host, "ingest", err)
	}
	return d.print(host, "member_added", "%s now has role %s in %s", pubkey, role, canonical(host))
}

// RemoveMember removes a member, and fails if pubkey is not one. It notes when the key keeps access
// as another member's agent.
func (d *Directory) RemoveMember(ctx context.Context, host, pubkey string) error {
	key, err := parsePubKey(pubkey)
	if err != nil {
		return err
	}
	response, err := d.client.RemoveMember(ctx, &ingestv1.RemoveMemberRequest{Host: host, Pubkey: key})
	if err != nil {
		return Explain("remove member from "+host, "ingest", err)
	}
	agentNote := ""
	if owner := response.GetAdmittedBy(); len(owner) > 0 {
		agentNote = fmt.Sprintf(", but it still has access as an agent of %x (ban it or remove that owner)", owner)
	}
	if !response.GetRemoved() {
		return fmt.Errorf(`remove member from %s: %s is not a member%s; run "apiary community members %s" to list members`,
			host, pubkey, agentNote, host)
	}
	return d.print(host, "member_removed", "removed %s from %s%s", pubkey, canonical(host), agentNote)
}

// cacheNote reflects the time for which gateways cache a hostname.
const cacheNote = "available within 5 seconds"

// canonical returns the normalized form of host, or host itself if it is invalid.
func canonical(host string) string {
	if normal, err := tenant.NormalizeHost(host); err == nil {
		return normal
	}
	return host
}

// print reports the outcome of an operation on host. outcome is a stable word for scripts.
func (d *Directory) print(host, outcome, format string, args ...any) error {
	message := fmt.Sprintf(format, args...)
	return d.env.Print(command.Fields{"host": canonical(host), "status": outcome, "message": message}, "%s", message)
}

// UnreachableError reports a failure to connect to a service.
type UnreachableError struct {
	// Op is the attempted operation, and Service is ingest or search.
	Op, Service string
	// Reason is the dial error.
	Reason string
}

// Error implements the error interface.
func (e *UnreachableError) Error() string {
	return fmt.Sprintf("%s: cannot reach %s (%s): is it running?", e.Op, e.Service, e.Reason)
}

// Explain converts an RPC error to a message for the operator.
func Explain(op, service string, err error) error {
	s := status.Convert(err)
	if strings.HasPrefix(s.Message(), "the address belongs to") {
		return fmt.Errorf("%s: %s; check --%s (%s)", op, s.Message(), service, portHint)
	}
	if s.Code() == codes.Unavailable {
		reason := s.Message()
		if _, dial, found := strings.Cut(reason, "Error while dialing: "); found {
			reason = strings.TrimSuffix(dial, `"`)
		}
		if strings.Contains(reason, "server preface") && !strings.Contains(reason, "tls:") {
			return fmt.Errorf("%s: the address is not a gRPC server; check --%s (%s), or set --auth.tls-ca if it uses TLS",
				op, service, portHint)
		}
		return command.WithCode(command.Unavailable, &UnreachableError{Op: op, Service: service, Reason: reason})
	}
	return command.WithCode(command.CodeOf(err), fmt.Errorf("%s: %s%s", op, s.Message(), remedy(s.Message())))
}

// remedy returns advice to append to an error message, or "" if there is none.
func remedy(message string) string {
	rest, retired := strings.CutPrefix(message, "host_retired: ")
	if !retired {
		return ""
	}
	host, _, _ := strings.Cut(rest, " ")
	return fmt.Sprintf(`; once the deletion completes, run "apiary community release %s"`, canonical(host))
}

func parseAccess(text string) (ingestv1.Access, error) {
	switch text {
	case "":
		return ingestv1.Access_ACCESS_UNSPECIFIED, nil
	case "open":
		return ingestv1.Access_ACCESS_OPEN, nil
	case "closed":
		return ingestv1.Access_ACCESS_CLOSED, nil
	case "public":
		return ingestv1.Access_ACCESS_PUBLIC, nil
	}
	return 0, fmt.Errorf("--access must be open, closed or public, got %q", text)
}

func parsePubKey(text string) ([]byte, error) {
	key, err := nip19.ParsePubKey(text)
	if err != nil {
		return nil, command.Usagef("public key %q: %w", text, err)
	}
	return key[:], nil
}
