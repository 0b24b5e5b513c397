package operator

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/apiary-relay/apiary/pkg/quota"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// Quotas applies changes of the form NAME=VALUE, if any, and prints a community's quotas.
func (d *Directory) Quotas(ctx context.Context, host string, changes []string) error {
	update := &ingestv1.UpdateCommunityRequest{Host: host, Quotas: map[string]int64{}}
	for _, change := range changes {
		name, text, _ := strings.Cut(change, "=")
		value, err := parseQuota(name, text)
		if err = cmp.Or(quota.Check(name, value), err); err != nil {
			return command.Usagef("%v", err)
		}
		update.Quotas[name] = value
	}
	if len(changes) > 0 {
		if _, err := d.client.UpdateCommunity(ctx, update); err != nil {
			return Explain("set quotas of "+host, "ingest", err)
		}
	}
	response, err := d.client.GetHost(ctx, &ingestv1.GetHostRequest{Host: host})
	if err == nil && response.GetUuid() == "" {
		err = status.Error(codes.NotFound, "no community has this host")
	}
	if err != nil {
		return Explain("read quotas of "+host, "ingest", err)
	}
	rows := [][]any{{"QUOTA", "LIMIT"}}
	values := command.Fields{}
	for _, name := range quota.Names() {
		text := "default"
		if value, ok := response.GetQuotas()[name]; ok {
			text = formatQuota(name, value)
			values[name] = value
		}
		rows = append(rows, []any{name, text})
	}
	return d.env.Table(command.Fields{"host": response.GetHost(), "quotas": values}, rows)
}

func parseQuota(name, text string) (int64, error) {
	value, err := strconv.ParseUint(text, 10, 64)
	example := "100"
	switch {
	case text == "default":
		return quota.Default, nil
	case text == "unlimited":
		return 0, nil
	case name == quota.MediaSize:
		value, err = humanize.ParseBytes(text)
		example = "50GiB"
	}
	// Zero is rejected because it could be meant as either "none" or "unlimited".
	if err != nil || value == 0 || value > math.MaxInt64 {
		return 0, fmt.Errorf("invalid value %q; use default, unlimited or a positive limit, as in %s=%s", text, name, example)
	}
	return int64(value), nil
}

func formatQuota(name string, value int64) string {
	switch {
	case value == 0:
		return "unlimited"
	case name == quota.MediaSize:
		return humanize.IBytes(uint64(value))
	}
	return strconv.FormatInt(value, 10)
}
