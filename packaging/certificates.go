package main

import (
	"encoding/pem"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// certificatesFile is the first path where Go looks for TLS root certificates on Linux.
const certificatesFile = "etc/ssl/certs/ca-certificates.crt"

// certificatesNotice goes with the licences in the image.
const certificatesNotice = "/" + certificatesFile + " is made from the root store of Mozilla's Network Security Services,\n" +
	"https://hg.mozilla.org/projects/nss, under the Mozilla Public License 2.0, https://mozilla.org/MPL/2.0/.\n"

// rootCertificates returns Mozilla's roots as PEM, in the version that go.mod pins. It leaves out those that are trusted only under a
// condition, which the format cannot state.
func rootCertificates() []byte {
	var out []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return out
}
