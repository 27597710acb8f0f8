package requests

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
)

// TLSConfig returns the TLS settings of a connector. ca, certificate and key name secrets in PEM, or are empty. Without ca the
// certificates of the system are trusted.
func TLSConfig(secrets map[string]string, ca, certificate, key string) (*tls.Config, error) {
	out := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca != "" {
		if out.RootCAs = x509.NewCertPool(); !out.RootCAs.AppendCertsFromPEM([]byte(secrets[ca])) {
			return nil, fmt.Errorf("the secret %s holds no certificate in PEM", ca)
		}
	}
	if certificate != "" {
		pair, err := tls.X509KeyPair([]byte(secrets[certificate]), []byte(secrets[key]))
		if err != nil {
			return nil, fmt.Errorf("the secrets %s and %s are not a certificate and its key in PEM", certificate, key)
		}
		out.Certificates = []tls.Certificate{pair}
	}
	return out, nil
}
