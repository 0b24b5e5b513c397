package operator

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/apiary-relay/apiary/pkg/retention"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// Retention sets the period of a community or channel, unless period is empty, and prints the
// resulting policy. A dry run saves nothing and also prints what that policy would delete.
func (d *Directory) Retention(ctx context.Context, host, channel, period string, dryRun bool) error {
	request := &ingestv1.UpdateRetentionRequest{Host: host, Channel: channel, DryRun: dryRun}
	if period != "" || channel != "" {
		days, err := parsePeriod(period)
		if err != nil {
			return err
		}
		request.Days = &days
	}
	client := ingestv1.NewRetentionServiceClient(clientConn{d.conn})
	if dryRun {
		client = ingestv1.NewRetentionServiceClient(d.conn) // the scan can exceed callTimeout
	}
	r, err := client.UpdateRetention(ctx, request)
	if err != nil {
		return Explain("manage retention of "+host, "ingest", err)
	}
	rows := [][]any{{"SCOPE", "PERIOD"}, {"community", formatPeriod(r.GetDays())}}
	channels := command.Fields{}
	for _, h := range slices.Sorted(maps.Keys(r.GetChannelDays())) {
		days := r.GetChannelDays()[h]
		rows = append(rows, []any{"#" + h, formatPeriod(days)})
		channels[h] = days
	}
	result := command.Fields{"host": canonical(host), "days": r.GetDays(), "channels": channels}
	if dryRun {
		result["events"] = r.GetEvents()
		result["files"] = r.GetFiles()
		result["file_bytes"] = r.GetFileBytes()
		rows = append(rows, []any{fmt.Sprintf("dry run: would delete %d events and %d files (%s)",
			r.GetEvents(), r.GetFiles(), humanize.IBytes(uint64(r.GetFileBytes())))})
	} else if request.GetDays() != retention.Forever && (request.GetDays() > 0 || r.GetDays() > 0) {
		d.env.Notef("permanent deletion starts in one hour; preview it with --dry-run")
	}
	return d.env.Table(result, rows)
}

func parsePeriod(text string) (int32, error) {
	switch text {
	case "default":
		return retention.Default, nil
	case "forever":
		return retention.Forever, nil
	}
	digits, hasUnit := strings.CutSuffix(text, "d")
	days, err := strconv.ParseInt(digits, 10, 32)
	if err != nil || !hasUnit || days <= 0 {
		return 0, command.Usagef("invalid period %q; use forever, default or a number of days, such as 90d", text)
	}
	return int32(days), nil
}

func formatPeriod(days int32) string {
	if days == retention.Forever {
		return "forever"
	}
	return fmt.Sprintf("%dd", days)
}
