package agent

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"slices"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

const (
	bundleFile = helper.RunDir + "/ca.pem"
	// javaBundleFile has the same certificates, because Java does not read PEM.
	javaBundleFile = helper.RunDir + "/ca.p12"
)

// systemBundles are where Debian, Red Hat, SUSE and macOS keep their certificate authorities.
var systemBundles = []string{
	"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
	"/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem",
}

// bundleVariables each name a file of certificate authorities to some tools.
var bundleVariables = []string{
	"SSL_CERT_FILE", "CURL_CA_BUNDLE", "GIT_SSL_CAINFO", "NODE_EXTRA_CA_CERTS", "REQUESTS_CA_BUNDLE", "PIP_CERT",
	"CARGO_HTTP_CAINFO",
}

// trust holds the certificate authorities of the harness's machine, such as a company's. A turn's tools trust the
// same ones. If it is empty, they use the image's.
type trust struct{ pem, java []byte }

// readTrust passes on nothing but certificates, because a bundle can also hold a private key.
func readTrust(env map[string]string) (t trust, err error) {
	var bundles []byte
	for _, path := range systemBundles {
		data, _ := os.ReadFile(path) //nolint:gosec // a constant; most are missing
		bundles = slices.Concat(bundles, data, []byte("\n"))
	}
	for _, name := range bundleVariables {
		if env[name] == "" {
			continue
		}
		data, err := os.ReadFile(env[name])
		if err != nil {
			return t, fmt.Errorf("%w; check %s", err, name)
		}
		bundles = slices.Concat(bundles, data, []byte("\n"))
	}
	var entries []pkcs12.TrustStoreEntry
	seen := map[string]bool{}
	for block, rest := pem.Decode(bundles); block != nil; block, rest = pem.Decode(rest) {
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil || seen[string(block.Bytes)] {
			continue
		}
		seen[string(block.Bytes)] = true
		t.pem = append(t.pem, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: block.Bytes})...)
		// Java keeps one entry for each name, and subjects can repeat.
		entries = append(entries, pkcs12.TrustStoreEntry{Cert: certificate, FriendlyName: fmt.Sprint("ca", len(entries))})
	}
	t.java, err = pkcs12.Passwordless.EncodeTrustStoreEntries(entries, "")
	return t, err
}

func (t trust) configure(l *launch, c *container) {
	if len(t.pem) == 0 {
		return
	}
	l.files[bundleFile] = string(t.pem)
	l.files[javaBundleFile] = string(t.java)
	for _, name := range bundleVariables {
		l.env[name] = c.path(bundleFile)
	}
	l.env["JAVA_TOOL_OPTIONS"] = "-Djavax.net.ssl.trustStore=" + c.path(javaBundleFile)
}
