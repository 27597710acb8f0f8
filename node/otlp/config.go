package otlp

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"unicode"
)

// ParseEndpoint returns the URL to which spans are posted. An endpoint without a path gets the standard one. The error does not quote it.
func ParseEndpoint(endpoint string) (string, error) {
	u, err := url.Parse(endpoint)
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return "", errors.New("want the URL of an OTLP/HTTP collector, for example http://127.0.0.1:4318")
	case u.User != nil || u.RawQuery != "" || u.Fragment != "":
		return "", errors.New("want a URL without user, query and fragment; put credentials into tracing.headers")
	case u.Path == "" || u.Path == "/":
		u.Path = "/v1/traces"
	}
	return u.String(), nil
}

var headerName = regexp.MustCompile(`^[A-Za-z0-9_.-]+$`)

// ParseHeaders parses entries of the form NAME=VALUE. The error does not quote them, because they hold credentials.
func ParseHeaders(entries []string) (map[string]string, error) {
	headers := map[string]string{}
	for i, entry := range entries {
		name, text, _ := strings.Cut(entry, "=")
		name, text = http.CanonicalHeaderKey(strings.TrimSpace(name)), strings.TrimSpace(text)
		if !headerName.MatchString(name) || text == "" || strings.ContainsFunc(text, unicode.IsControl) {
			return nil, fmt.Errorf("entry %d: want NAME=VALUE on one line", i+1)
		}
		if headers[name] != "" || name == "Host" || strings.HasPrefix(name, "Content-") {
			return nil, fmt.Errorf("entry %d: an earlier entry or the exporter already sets this header; remove it", i+1)
		}
		headers[name] = text
	}
	return headers, nil
}
