package config

import (
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"
)

// sizeType is the type tag of a signed integer field that counts bytes.
const sizeType = "size"

// sizeUnits is ordered by preference for formatting.
var sizeUnits = []struct {
	suffix string
	bytes  int64
}{
	{"TiB", 1 << 40},
	{"GiB", 1 << 30},
	{"MiB", 1 << 20},
	{"KiB", 1 << 10},
	{"TB", 1e12},
	{"GB", 1e9},
	{"MB", 1e6},
	{"KB", 1e3},
}

func withSizes() kong.Option { return kong.NamedMapper(sizeType, kong.MapperFunc(decodeSize)) }

func decodeSize(ctx *kong.DecodeContext, target reflect.Value) error {
	var text string
	if err := ctx.Scan.PopValueInto(sizeType, &text); err != nil {
		return err
	}
	digits := text
	scale := int64(1)
	for _, unit := range sizeUnits {
		if before, ok := strings.CutSuffix(text, unit.suffix); ok {
			digits = before
			scale = unit.bytes
		}
	}
	n, err := strconv.ParseInt(strings.TrimSpace(digits), 10, 64)
	if err != nil || n < 0 || n > math.MaxInt64/scale || target.OverflowInt(n*scale) {
		return fmt.Errorf("expected a size such as 4096, 512KiB or 2GiB but got %q", text)
	}
	target.SetInt(n * scale)
	return nil
}

// formatSize formats n bytes without rounding.
func formatSize(n int64) string {
	for _, unit := range sizeUnits {
		if n != 0 && n%unit.bytes == 0 {
			return strconv.FormatInt(n/unit.bytes, 10) + unit.suffix
		}
	}
	return strconv.FormatInt(n, 10)
}
