package agent

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

const (
	bundleFile = helper.RunDir + "/ca.pem"
	// javaBundleFile has the same certificates, because Java does not read PEM.
	javaBundleFile = helper.RunDir + "/ca.p12"
)

// trust holds the certificate authorities of the harness's machine, such as a company's, in DER. A turn's tools trust
// them in addition to the image's.
type trust [][]byte

func (t trust) certificates() (all []*x509.Certificate) {
	for _, der := range t {
		if certificate, err := x509.ParseCertificate(der); err == nil {
			all = append(all, certificate)
		}
	}
	return all
}

func (t trust) configure(l *launch, ofImage trust) error {
	if len(t) == 0 {
		return nil
	}
	both := slices.Concat(t, ofImage)
	slices.SortFunc(both, bytes.Compare)
	both = slices.CompactFunc(both, bytes.Equal)
	var bundle []byte
	var entries []pkcs12.TrustStoreEntry
	for i, certificate := range both.certificates() {
		bundle = append(bundle, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw})...)
		// Java keeps one entry for each name, and subjects can repeat.
		entries = append(entries, pkcs12.TrustStoreEntry{Cert: certificate, FriendlyName: fmt.Sprint("ca", i)})
	}
	java, err := pkcs12.Passwordless.EncodeTrustStoreEntries(entries, "")
	l.files[bundleFile] = string(bundle)
	l.files[javaBundleFile] = string(java)
	for _, name := range helper.BundleVariables {
		l.env[name] = l.path(bundleFile)
	}
	// The last value of a property counts, so the image can still name a store of its own.
	const options = "JAVA_TOOL_OPTIONS"
	l.env[options] = strings.TrimSpace("-Djavax.net.ssl.trustStore=" + l.path(javaBundleFile) + " " + l.env[options])
	return err
}
