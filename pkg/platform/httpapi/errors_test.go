package httpapi

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/repo"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

func TestPrepareError_UsesDocumentedStatus(t *testing.T) {
	declaration := regexp.MustCompile(`// \w+ \((\d{3})\)(?:.*\n\s*//)*.*\n\s*\w+ +Code = "(\w+)"`)
	documented := map[errcode.Code]string{}
	for _, match := range declaration.FindAllStringSubmatch(string(repo.ReadFile(t, "pkg/api/errcode/errcode.go")), -1) {
		documented[errcode.Code(match[2])] = match[1]
	}
	check := func(err error) {
		code := fault.CodeOf(err)
		require.Equal(t, documented[code], strconv.Itoa(PrepareError(http.Header{}, err)), code)
	}
	for number := range commonv1.Reason_name {
		if reason := fault.Reason(number); reason != fault.Accepted && reason != fault.Canceled {
			check(fault.New(reason, ""))
		}
	}
	for code := range statuses {
		check(Reject(code, ""))
	}
	// Any other code takes its status from the error's reason, so there must be one with that status.
	for code, status := range documented {
		number, err := strconv.Atoi(status)
		require.NoError(t, err)
		require.True(t, statuses[code] != 0 || reasons[number] != 0 || number == http.StatusBadRequest, code)
	}
}

func TestFail_NamesARateLimitBesideTheTextThatBuzzParses(t *testing.T) {
	w := httptest.NewRecorder()
	Fail(w, fault.New(fault.RateLimited, "too many uploads").After(1500*time.Millisecond))
	require.Equal(t, http.StatusTooManyRequests, w.Code)
	require.Equal(t, "2", w.Header().Get("Retry-After"))
	require.JSONEq(t,
		`{"code":"rate_limited","error":"rate-limited: quota exceeded; retry in 2s","message":"too many uploads"}`,
		w.Body.String())
}
