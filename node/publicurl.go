package node

import (
	"net/url"
	"slices"
	"strings"
)

// publicURL returns http.url, or else http.fallback-url. A location with certificates refuses plain HTTP, so the fallback follows them.
func (c HTTPConfig) publicURL() string {
	if c.URL != "" {
		return c.URL
	}
	if rest, ok := strings.CutPrefix(c.FallbackURL, "http://"); ok && !c.TLS.Empty() {
		return "https://" + rest
	}
	return c.FallbackURL
}

// servedHosts returns http.hosts and the host of the public URL.
func (c HTTPConfig) servedHosts() []string {
	if u, err := url.Parse(c.publicURL()); err == nil && u.Hostname() != "" {
		return append(slices.Clone(c.Hosts), u.Hostname())
	}
	return c.Hosts
}
