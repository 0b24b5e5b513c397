package api

import (
	"net/http"
	"strings"
)

// ProgramUserAgent starts the User-Agent header of the SDK, and so of the CLI and the agent harness. Such a
// program makes a few requests instead of loading a workspace, so an overloaded gateway does not queue it
// behind the apps that are starting. The header lifts no other limit.
const ProgramUserAgent = "apiary-sdk"

// IsProgram reports whether r has ProgramUserAgent.
func IsProgram(r *http.Request) bool { return strings.HasPrefix(r.UserAgent(), ProgramUserAgent) }
