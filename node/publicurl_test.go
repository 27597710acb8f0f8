package node

import (
	"os"
	"strings"
	"testing"
)

// The container image's fallback URL switches to https when TLS is configured. An explicit URL is left alone.
func TestFallbackURLUsesHTTPSWithTLS(t *testing.T) {
	t.Parallel()
	const fallback = "http://localhost:8400"
	certificates := TLSFiles{Cert: "fra.pem", Key: "fra.key"}
	for want, c := range map[string]HTTPConfig{
		"http://localhost:8400":  {FallbackURL: fallback},
		"https://localhost:8400": {FallbackURL: fallback, TLS: certificates},
		"http://localhost:9000":  {URL: "http://localhost:9000", FallbackURL: fallback, TLS: certificates},
	} {
		if got := c.publicURL(); got != want {
			t.Errorf("%+v: %s, want %s", c, got, want)
		}
	}
}

func TestImageNeedsAURLForSignInAndSignUp(t *testing.T) {
	t.Parallel()
	file, err := os.ReadFile("../packaging/image/selvedge.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for name, environment := range map[string][]string{
		"sign-in": {"SELVEDGE_SIGN_IN_ISSUER=https://id.example.org", "SELVEDGE_SIGN_IN_CLIENT_ID=planet"},
		"sign-up": {"SELVEDGE_SIGN_UP_SMTP=mail.example.org:587", "SELVEDGE_SIGN_UP_FROM=planet@example.org"},
	} {
		environment = append(environment, "SELVEDGE_ROOT_KEY=_mm.root.secret", "SELVEDGE_MESH_KEY=one-secret-for-all-locations")
		if _, err := LoadConfig(file, environment); err == nil || !strings.Contains(err.Error(), "http.url: missing") {
			t.Errorf("%s without a URL: %v", name, err)
		}
		if _, err := LoadConfig(file, append(environment, "SELVEDGE_HTTP_URL=http://localhost:8400")); err != nil {
			t.Errorf("%s with a URL: %v", name, err)
		}
	}
}
