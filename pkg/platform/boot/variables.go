package boot

import (
	_ "embed"
	"strings"
)

// serverVariables lists the variables of every server setting. make doc generates the file.
//
//go:embed variables.txt
var serverVariables string

// clientVariables configure the commands of the apiary program. A shell that starts a service often
// has them.
const clientVariables = "APIARY_ATTESTATION APIARY_CONNECT APIARY_KEY APIARY_PASSPHRASE APIARY_PASSPHRASE_FILE " +
	"APIARY_RELAY APIARY_TOKEN APIARY_TOKEN_FILE"

// allVariables returns the variables that one of the programs reads. Programs often share an
// environment, so none of them warns about these.
func allVariables() []string { return strings.Fields(serverVariables + " " + clientVariables) }
