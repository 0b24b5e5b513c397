package engine

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

const (
	// ServiceAccountDir is where Kubernetes mounts a pod's token and the cluster's certificate authority.
	ServiceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

	// metadataService is the address at which most clouds offer a node's credentials.
	metadataService = "169.254.169.254:80"

	// firstProbeTimeout outlasts two lost packets, because the first pod shows whether the cluster enforces
	// NetworkPolicy at all. Later pods only wait for the policy to apply, and probeTimeout delays each of them.
	firstProbeTimeout = 5 * time.Second
	probeTimeout      = 500 * time.Millisecond

	requestTimeout   = 30 * time.Second
	maxResponseBytes = 4 << 20
	pollInterval     = 200 * time.Millisecond
	retryInterval    = 2 * time.Second
)

// hopeless lists the reasons for which a container waits until someone intervenes.
var hopeless = []string{
	"ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName", "CreateContainerError", "CreateContainerConfigError",
}

// KubernetesConfig configures NewKubernetes.
type KubernetesConfig struct {
	Spec
	// Server is the API server's HOST:PORT. Credentials is a directory like ServiceAccountDir.
	Server, Credentials string
	// Namespace must hold the turns of only this harness, and deny all traffic.
	Namespace string
	// Owner is a label value that this harness shares only with its predecessors.
	Owner string
	// Placement has further fields of the pods' spec, such as runtimeClassName.
	Placement map[string]any
	// PlatformAssignsIDs leaves the pods' user and group IDs to an admission controller, such as OpenShift's.
	PlatformAssignsIDs bool
	Log                *slog.Logger
}

// Kubernetes runs each container in a pod of its own.
type Kubernetes struct {
	KubernetesConfig
	client *http.Client
	// started counts the pods.
	started atomic.Int64
}

// NewKubernetes deletes the pods that an earlier harness has left.
func NewKubernetes(ctx context.Context, cfg KubernetesConfig) (*Kubernetes, error) {
	if err := checkPlacement(cfg.Placement); err != nil {
		return nil, err
	}
	authority, err := os.ReadFile(filepath.Join(cfg.Credentials, "ca.crt"))
	if err != nil {
		return nil, fmt.Errorf("%w; --sandbox kubernetes works only in a pod that has a service account", err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}
	k := &Kubernetes{KubernetesConfig: cfg, client: &http.Client{Transport: transport}}
	own := "?labelSelector=" + url.QueryEscape(label+"="+cfg.Owner)
	if err := k.call(ctx, http.MethodDelete, own, nil, nil); err != nil {
		return nil, fmt.Errorf("delete old pods: %w; check --namespace, and that the harness can reach the API server", err)
	}
	return k, nil
}

// Isolation implements Engine. The harness has just used the API server, so only a firewall explains why a
// pod cannot reach it.
func (k *Kubernetes) Isolation() *helper.Isolation {
	timeout := probeTimeout
	if k.started.Load() <= 1 {
		timeout = firstProbeTimeout
	}
	return &helper.Isolation{
		Unreachable: []string{k.Server, metadataService}, ProbeTimeout: timeout,
		OwnKernel: k.Placement["runtimeClassName"] != nil,
	}
}

// Start implements Engine. If the harness crashes, the pod's processes exit, and the next harness deletes it.
func (k *Kubernetes) Start(ctx context.Context, stderr io.Writer) (io.ReadWriteCloser, error) {
	k.started.Add(1)
	name := newName()
	remove := func() { k.remove(context.WithoutCancel(ctx), name) }
	err := k.create(ctx, name)
	if err == nil {
		err = k.awaitRunning(ctx, name)
	}
	var socket *websocket.Conn
	if err == nil {
		socket, err = k.exec(ctx, name)
	}
	if err != nil {
		remove()
		return nil, fmt.Errorf("start a pod: %w", err)
	}
	return newExecStreams(context.WithoutCancel(ctx), socket, stderr, remove), nil
}

// create waits while the namespace's quota is used up, and while a new namespace is being prepared.
func (k *Kubernetes) create(ctx context.Context, name string) error {
	for {
		err := k.call(ctx, http.MethodPost, "", k.pod(name), nil)
		status, ok := errors.AsType[*statusError](err)
		mayPass := ok && (status.Code == http.StatusConflict || strings.Contains(status.Message, "quota") ||
			strings.Contains(status.Message, "error looking up service account"))
		if !mayPass || !lifecycle.Sleep(ctx, retryInterval) {
			return err
		}
	}
}

type podStatus struct {
	Status struct {
		Phase      string `json:"phase"`
		Message    string `json:"message"`
		Conditions []struct {
			Message string `json:"message"`
		} `json:"conditions"`
		Containers []struct {
			// State has one key: "waiting", "running" or "terminated".
			State map[string]struct {
				Reason  string `json:"reason"`
				Message string `json:"message"`
			} `json:"state"`
		} `json:"containerStatuses"`
	} `json:"status"`
}

func (k *Kubernetes) awaitRunning(ctx context.Context, name string) error {
	for {
		var pod podStatus
		if err := k.call(ctx, http.MethodGet, "/"+name, nil, &pod); err != nil || pod.Status.Phase == "Running" {
			return err
		}
		isHopeless := pod.Status.Phase != "Pending"
		details := []string{pod.Status.Phase, pod.Status.Message}
		for _, condition := range pod.Status.Conditions {
			details = append(details, condition.Message)
		}
		for _, container := range pod.Status.Containers {
			for _, state := range container.State {
				isHopeless = isHopeless || slices.Contains(hopeless, state.Reason)
				details = []string{state.Reason, state.Message}
			}
		}
		if isHopeless || !lifecycle.Sleep(ctx, pollInterval) {
			return errors.New(strings.Join(slices.DeleteFunc(details, func(s string) bool { return s == "" }), ": "))
		}
	}
}

func (k *Kubernetes) exec(ctx context.Context, name string) (*websocket.Conn, error) {
	header, err := k.header()
	if err != nil {
		return nil, err
	}
	query := url.Values{
		"container": {containerName}, "command": {helperPath, helper.PodServeArg},
		"stdin": {"true"}, "stdout": {"true"}, "stderr": {"true"},
	}
	options := &websocket.DialOptions{HTTPClient: k.client, HTTPHeader: header, Subprotocols: []string{execProtocol}}
	socket, _, err := websocket.Dial(ctx, k.url("/"+name+"/exec?"+query.Encode()), options) //nolint:bodyclose // Dial does
	return socket, err
}

func (k *Kubernetes) remove(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
	defer cancel()
	for {
		err := k.call(ctx, http.MethodDelete, "/"+name, nil, nil)
		if status, ok := errors.AsType[*statusError](err); err == nil || ok && status.Code == http.StatusNotFound {
			return
		}
		if !lifecycle.Sleep(ctx, retryInterval) {
			k.Log.WarnContext(ctx, "deleting a pod failed", slog.String("pod", name), slog.Any("error", err))
			return
		}
	}
}

// statusError is a failure that the API server has reported.
type statusError struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
}

func (e *statusError) Error() string { return fmt.Sprintf("%s (status %d)", e.Message, e.Code) }

// call sends a request about the namespace's pods. in and out are optional.
func (k *Kubernetes) call(ctx context.Context, method, suffix string, in object, out any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var body bytes.Buffer
	if in != nil {
		if err := json.NewEncoder(&body).Encode(in); err != nil {
			return err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, k.url(suffix), &body)
	if err != nil {
		return err
	}
	if request.Header, err = k.header(); err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := k.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	if response.StatusCode >= http.StatusMultipleChoices {
		status := &statusError{Code: response.StatusCode}
		_ = json.Unmarshal(data, status) // a proxy's error has no message
		return status
	}
	if err != nil || out == nil {
		return err
	}
	return json.Unmarshal(data, out)
}

func (k *Kubernetes) url(suffix string) string {
	return "https://" + k.Server + "/api/v1/namespaces/" + url.PathEscape(k.Namespace) + "/pods" + suffix
}

// header reads the token each time, because the kubelet replaces it.
func (k *Kubernetes) header() (http.Header, error) {
	token, err := os.ReadFile(filepath.Join(k.Credentials, "token"))
	return http.Header{"Authorization": {"Bearer " + strings.TrimSpace(string(token))}}, err
}
