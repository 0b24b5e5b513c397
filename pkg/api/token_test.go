package api_test

import (
	"encoding/base64"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
)

func TestFromRequest_AcceptsCommonConventions(t *testing.T) {
	const secret = api.TokenPrefix + "x"
	basic := func(text string) string { return "Basic " + base64.StdEncoding.EncodeToString([]byte(text)) }
	for name, header := range map[string]string{
		"bearer":                "Bearer " + secret,
		"token scheme":          "token " + secret,
		"password":              basic("ci:" + secret),
		"password before user":  basic(api.TokenPrefix + "bot:" + secret),
		"user with placeholder": basic(secret + ":x-oauth-basic"),
		"user without password": basic(secret + ":"),
	} {
		t.Run(name, func(t *testing.T) {
			got, ok := api.TokenSecret(&http.Request{Header: http.Header{"Authorization": {header}}})
			require.True(t, ok)
			require.Equal(t, secret, got)
		})
	}
}
