package weburl

import "strings"

// String returns the serialization of the URL.
func (u *URL) String() string {
	authority := ""
	switch {
	case u.password != "":
		authority = "//" + u.username + ":" + u.password + "@" + u.hostAndPort()
	case u.username != "":
		authority = "//" + u.username + "@" + u.hostAndPort()
	case u.hasHost:
		authority = "//" + u.hostAndPort()
	case len(u.path) > 1 && u.path[0] == "":
		authority = "/." // otherwise the path would be read as a host
	}
	return u.scheme + ":" + authority + u.pathname() + u.query + u.fragment
}

func (u *URL) hostAndPort() string {
	if u.port == "" {
		return u.host
	}
	return u.host + ":" + u.port
}

func (u *URL) pathname() string {
	if u.opaque || len(u.path) == 0 {
		return strings.Join(u.path, "")
	}
	return "/" + strings.Join(u.path, "/")
}

func (u *URL) origin() string {
	if defaultPort(u.scheme) != "" {
		return u.scheme + "://" + u.hostAndPort()
	}
	if u.scheme == "blob" {
		if inner := Parse(u.pathname(), nil); inner != nil && (inner.scheme == "http" || inner.scheme == "https") {
			return inner.origin()
		}
	}
	return "null"
}

// Properties returns the properties of JavaScript's class URL.
func (u *URL) Properties() map[string]string {
	dropLoneDelimiter := func(part string) string {
		if len(part) == 1 {
			return ""
		}
		return part
	}
	return map[string]string{
		"href": u.String(), "origin": u.origin(), "protocol": u.scheme + ":", "username": u.username, "password": u.password,
		"host": u.hostAndPort(), "hostname": u.host, "port": u.port, "pathname": u.pathname(), "search": dropLoneDelimiter(u.query), "hash": dropLoneDelimiter(u.fragment),
	}
}

// Set assigns a property other than href and origin. As the standard demands, an invalid value changes nothing.
func (u *URL) Set(property, value string) {
	text := stripTabsAndNewlines(value)
	hasServer := u.host != "" && u.scheme != "file"
	switch {
	case property == "protocol":
		u.assignScheme(text)
	case property == "username" && hasServer:
		u.username = percentEncode(value, userinfoSet)
	case property == "password" && hasServer:
		u.password = percentEncode(value, userinfoSet)
	case (property == "host" || property == "hostname") && !u.opaque:
		u.assignHost(text, property == "host")
	case property == "port" && value == "":
		u.port = ""
	case property == "port" && hasServer:
		u.setPort(leadingDigits(text))
	case property == "pathname" && !u.opaque:
		u.setPath(u.normalizeSlashes(text))
	case property == "search":
		u.setQuery(withDelimiter("?", value))
	case property == "hash":
		u.fragment = percentEncode(withDelimiter("#", value), fragmentSet)
	}
}

func withDelimiter(delimiter, value string) string {
	if value == "" {
		return ""
	}
	return delimiter + stripTabsAndNewlines(strings.TrimPrefix(value, delimiter))
}

func leadingDigits(text string) string { return text[:len(text)-len(strings.TrimLeft(text, digits))] }

func (u *URL) hasCredentialsOrPort() bool {
	return u.username != "" || u.password != "" || u.port != ""
}

func (u *URL) assignScheme(text string) {
	scheme, _ := cutScheme(text + ":")
	if scheme == "" || isSpecial(scheme) != isSpecial(u.scheme) || scheme == "file" && u.hasCredentialsOrPort() || u.scheme == "file" && u.host == "" {
		return
	}
	u.scheme = scheme
	u.setPort(u.port) // drops the default port of the new scheme
}

func (u *URL) assignHost(text string, allowPort bool) {
	text, _ = splitAt(u.normalizeSlashes(text), "/?#")
	host, port := splitPort(text)
	if port != "" && (!allowPort || host == "" || u.scheme == "file") || host == "" && u.hasCredentialsOrPort() {
		return
	}
	if u.setHost(host) && port != "" {
		u.setPort(leadingDigits(port[1:]))
	}
}
