package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/apiary-relay/apiary/pkg/platform/kube"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

const (
	// apiTimeout outlasts a network plugin that admits a new pod only some seconds after its start. The Job's own
	// retries do not help, because each of them is a new pod.
	apiTimeout  = time.Minute
	apiInterval = 500 * time.Millisecond
)

// createSecretsCmd is the chart's Job. It only ever asks to create a Secret, so it cannot replace a key, and its
// Role lets it read none.
type createSecretsCmd struct {
	Credentials string `help:"Directory with the service account's token and ca.crt. Default: the pod's." env:"-" placeholder:"DIR"`
	Namespace   string `help:"Namespace of the Secrets." required:"" env:"-"`
	Keys        string `help:"Name of the Secret with the files of 'apiary auth keygen --relay'." env:"-" placeholder:"NAME"`
	Passwords   string `help:"Name of the Secret with the passwords and URLs of the chart's own Postgres and NATS." env:"-" placeholder:"NAME" and:"passwords"`
	Release     string `help:"Prefix of the hostnames in those URLs." env:"-" placeholder:"NAME" and:"passwords"`

	Label      map[string]string `help:"Label of a new Secret. Can be repeated." env:"-" mapsep:"none" placeholder:"KEY=VALUE"`
	Annotation map[string]string `help:"Annotation of a new Secret. Can be repeated." env:"-" mapsep:"none" placeholder:"KEY=VALUE"`
	Existing   string            `help:"Directory that has a file for each of the Secrets that exists, under its name." env:"-" placeholder:"DIR"`
}

type secretData map[string][]byte

func (c *createSecretsCmd) Run(ctx context.Context, env command.Env) error {
	//nolint:forbidigo // Kubernetes sets them, so they are not settings
	server := net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"))
	client, err := kube.New(server, cmp.Or(c.Credentials, kube.ServiceAccountDir), c.Namespace, "secrets")
	if err != nil {
		return fmt.Errorf("%w; this command works only in a pod that has a service account", err)
	}
	defer client.HTTP.CloseIdleConnections()
	if c.Keys != "" {
		keys, err := generateKeys(ctx)
		if err != nil {
			return fmt.Errorf("generate keys: %w", err)
		}
		if err := c.create(ctx, env, client, c.Keys, keys); err != nil {
			return err
		}
	}
	if c.Passwords == "" {
		return nil
	}
	return c.create(ctx, env, client, c.Passwords, generatePasswords(c.Release))
}

// generateKeys runs keygen, so that an operator can later rotate the keys by running it on the Secret's entries.
func generateKeys(ctx context.Context) (secretData, error) {
	dir, err := os.MkdirTemp("", "keys")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	keygen := authKeygenCmd{Dir: dir, Relay: true}
	if err := keygen.Run(ctx, command.Env{Out: io.Discard, Err: io.Discard}); err != nil {
		return nil, err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	data := secretData{}
	for _, file := range files {
		data[file.Name()], err = os.ReadFile(filepath.Join(dir, file.Name())) //nolint:gosec // keygen has written it
		if err != nil {
			return nil, err
		}
	}
	return data, nil
}

func generatePasswords(release string) secretData {
	postgres := rand.Text()
	url := fmt.Sprintf("postgres://apiary:%s@%s-postgres:5432/apiary?sslmode=disable", postgres, release)
	nats := rand.Text()
	return secretData{
		"postgres-password": []byte(postgres),
		"postgres-url":      []byte(url),
		// NATS parses a variable as configuration syntax, in which a leading digit starts a number.
		"nats-password": fmt.Appendf(nil, "%q", nats),
		"nats-url":      fmt.Appendf(nil, "nats://apiary:%s@%s-nats:4222", nats, release),
	}
}

// create leaves an existing Secret as it is. It makes no request for one that the pod has mounted, because the API
// applies policies and quotas before it looks for the name, and their refusal would fail every upgrade.
func (c *createSecretsCmd) create(
	ctx context.Context, env command.Env, client *kube.Client, name string, data secretData,
) error {
	report := func(status string) error {
		return env.Print(command.Fields{"secret": name, "status": status}, "%s the Secret %s", status, name)
	}
	if _, err := os.Stat(filepath.Join(c.Existing, name)); c.Existing != "" && err == nil {
		return report("kept")
	}
	secret := map[string]any{
		"apiVersion": "v1", "kind": "Secret", "data": data,
		"metadata": map[string]any{"name": name, "labels": c.Label, "annotations": c.Annotation},
	}
	status, err := backoff.Retry(ctx, func() (string, error) {
		err := client.Call(ctx, http.MethodPost, "", secret, nil)
		switch {
		case err == nil:
			return "created", nil
		case kube.IsAlreadyExists(err):
			return "kept", nil
		case kube.IsTransient(err):
			return "", fmt.Errorf("%w; check networkPolicy.keysEgress", err)
		}
		return "", backoff.Permanent(err)
	}, backoff.WithBackOff(backoff.NewConstantBackOff(apiInterval)), backoff.WithMaxElapsedTime(apiTimeout))
	if err != nil {
		return fmt.Errorf("create the Secret %s: %w", name, backoff.LastError(err))
	}
	return report(status)
}
