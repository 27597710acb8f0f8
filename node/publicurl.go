package node

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// publicURL returns the setting http.url, or else http.fallback-url. A location with certificates refuses plain HTTP,
// so its fallback gets https.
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

var siteDomainName = regexp.MustCompile(`^([a-z0-9-]+\.)*[a-z][a-z0-9-]*$`)

// validateSiteDomain checks http.site-domain, the domain under which tenants' static websites are served. The server's own host names
// must lie outside it, or a tenant's web page could set cookies for them. say records a problem if its first argument is true.
func (c HTTPConfig) validateSiteDomain(say sayer) {
	if c.SiteDomain == "" {
		return
	}
	say(!siteDomainName.MatchString(c.SiteDomain), "http.site-domain: %q: want a domain in lower case without a scheme, port or wildcard, for example example.app", c.SiteDomain)
	for _, host := range c.servedHosts() {
		say(strings.HasSuffix("."+strings.ToLower(strings.TrimSuffix(host, ".")), "."+c.SiteDomain), "http.site-domain: %q contains %s, a host of this location: use a separate domain", c.SiteDomain, host)
	}
}
