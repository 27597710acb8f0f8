package pipeline

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Besides Kafka, a pipeline can have sources and sinks in three other kinds of systems. This file parses and checks their options.
// Package compute/remote connects to them.

// Protocol says what a Remote connects to.
type Protocol string

// The protocols.
const (
	MQTT Protocol = "mqtt" // another broker
	SSE  Protocol = "sse"  // server-sent events
	S3   Protocol = "s3"
)

// The kinds of sinks with a Remote. Like those of Kafka, their rows are queued in the stream named by Stream.Target.
const (
	ToBroker SinkKind = "mqtt-broker"
	ToS3     SinkKind = "s3"
)

// TLSSecrets names the secrets with the trusted certificates, and with the client's certificate and key. Each may be empty.
type TLSSecrets struct{ CASecret, CertificateSecret, KeySecret string }

func (t *TLSSecrets) applyOption(option, setting string) (known bool) {
	secret := map[string]*string{"ssl.ca.secret": &t.CASecret, "ssl.certificate.secret": &t.CertificateSecret, "ssl.key.secret": &t.KeySecret}[option]
	if secret != nil {
		*secret = setting
	}
	return secret != nil
}

// Remote holds the options of a source or sink of MQTT, server-sent events or S3.
type Remote struct {
	Protocol Protocol
	URL      *url.URL // of the broker, the event stream or the endpoint
	TLS      bool
	User     string // or the id of an access key
	Secret   string // names the secret with the password, the header Authorization or the secret key; empty for none
	TLSSecrets

	// Path is the topic filter of an MQTT source, or the key prefix of an S3 source. In a sink it can contain {{field}}.
	Path string

	// MQTT.
	ClientID           string // empty for a generated one
	QoS                byte
	CleanSession       bool
	Retain             bool
	KeepAlive, Timeout time.Duration
	AwaitsSecondCopy   bool // a source acknowledges messages only once a second location has them
	hasDurability      bool // the program has that option

	// Server-sent events.
	Headers     []KafkaHeader
	IdleTimeout time.Duration // the silence after which the source connects again

	// S3.
	Bucket, Region            string
	ContentType, StorageClass string        // empty for the default
	Interval                  time.Duration // between the listings of a source; how long a sink collects rows
	FlushRows                 int
}

// Limits of an S3 sink.
const (
	maxFlushRows  = 100_000
	MaxObjectPath = 900 // bytes; it leaves room for a name in a key of 1,024
)

// LevelPrefix precedes the index of a topic's level in the transport property with its text.
const LevelPrefix = "level."

// remoteProperties are the transport properties that a source can map to fields as "trp:NAME".
var remoteProperties = map[Protocol][]string{MQTT: {"topic"}, SSE: {"id", "event"}, S3: {"key", "row"}}

func (s *Stream) setRemote(p Protocol, kind SinkKind) {
	s.ensureConnector().Remote = &Remote{Protocol: p, QoS: 1, KeepAlive: time.Minute, Timeout: 30 * time.Second, IdleTimeout: 5 * time.Minute,
		Interval: time.Minute, FlushRows: maxFlushRows}
	s.Sink.Kind = kind
}

func (s *Stream) isRemote(p Protocol) bool {
	return s.Connector != nil && s.Connector.Remote != nil && s.Connector.Remote.Protocol == p
}

// withURLAfterType moves the option url behind the type mqtt. It selects another broker, and so decides what the other options mean.
func withURLAfterType(settings []setting) []setting {
	kind := slices.IndexFunc(settings, func(o setting) bool {
		return cmp.Or(optionSynonyms[o.text], o.text) == "type" && strings.EqualFold(o.value, string(MQTT))
	})
	address := slices.IndexFunc(settings, func(o setting) bool { return o.text == "url" })
	if kind < 0 || address < 0 {
		return settings
	}
	ordered := []setting{settings[kind], settings[address]}
	for i, o := range settings {
		if i != kind && i != address {
			ordered = append(ordered, o)
		}
	}
	return ordered
}

// secretOptions maps the options that would put a credential into the program to those that name a secret.
var secretOptions = map[Protocol]struct{ plain, secret string }{
	MQTT: {"password", "password.secret"}, SSE: {"authorization", "authorization.secret"}, S3: {"aws.secret.key", "aws.secret.key.secret"},
}

// applyRemoteOption applies an option of a Remote. known is false for the options that all streams have.
func (s *Stream) applyRemoteOption(option, setting string) (hint string, known bool) {
	r, isSource := s.Connector.Remote, s.form == formSource
	switch credential := secretOptions[r.Protocol]; {
	case option == credential.plain:
		return "store it as a secret, and name that in " + credential.secret, true
	case option == credential.secret:
		r.Secret = setting
		return "", true
	case r.TLSSecrets.applyOption(option, setting):
		return "", true
	case option == "onerror.action", option == "replication.type", option == "event.time" && isSource:
		return "", false
	case option == "topic.field" && r.Protocol == MQTT && isSource:
		return s.mapping.addAttribute(setting, "trp:topic"), true
	case r.Protocol == MQTT:
		hint, known = r.applyMQTTOption(isSource, option, setting)
	case r.Protocol == SSE:
		hint, known = r.applySSEOption(option, setting)
	default:
		hint, known = r.applyS3Option(isSource, option, setting)
	}
	if !known {
		hint = "leave it out: docs/reference/pipeline-connectors.md lists the options of the type " + string(r.Protocol)
	}
	return hint, true
}

func (r *Remote) applyMQTTOption(isSource bool, option, setting string) (hint string, known bool) {
	switch option {
	case "url":
		u, err := url.Parse(setting)
		if err != nil || mqttPorts[u.Scheme] == "" || u.Hostname() == "" || u.User != nil || strings.Trim(u.RequestURI(), "/") != "" {
			return "write an address such as 'tcp://broker.example.org:1883' or 'ssl://broker.example.org:8883'", true
		}
		if u.Port() == "" {
			u.Host = strings.TrimSuffix(u.Host, ":") + ":" + mqttPorts[u.Scheme]
		}
		r.URL, r.TLS = u, mqttPorts[u.Scheme] == mqttPorts["ssl"]
	case "topic":
		r.Path = setting
	case "username":
		r.User = setting
	case "client.id":
		r.ClientID = setting
	case "quality.of.service":
		if r.QoS = 1; setting == "0" {
			r.QoS = 0
		} else if setting != "1" {
			hint = "it is '0' or '1': a crash can repeat a message, so 2 would not hold"
		}
	case "clean.session":
		r.CleanSession, hint = parseChoice(setting, "true", "false")
	case "message.retain":
		if r.Retain, hint = parseChoice(setting, "true", "false"); r.Retain && isSource {
			hint = "leave it out: only a sink retains messages"
		}
	case "durability":
		r.AwaitsSecondCopy, hint = parseChoice(setting, "2", "local")
		r.hasDurability = true
	case "keep.alive":
		r.KeepAlive, hint = parseSeconds(setting)
	case "connection.timeout":
		r.Timeout, hint = parseSeconds(setting)
	default:
		return "", false
	}
	return hint, true
}

var mqttPorts = map[string]string{"tcp": "1883", "mqtt": "1883", "ssl": "8883", "mqtts": "8883"}

func parseSeconds(setting string) (d time.Duration, hint string) {
	n, err := strconv.ParseUint(setting, 10, 16)
	if err != nil || n == 0 {
		return 0, "write seconds from 1 to 65535"
	}
	return time.Duration(n) * time.Second, ""
}

func parseInterval(setting string) (d time.Duration, hint string) {
	ms, _ := parseDuration(setting)
	if ms < time.Second.Milliseconds() || ms > (24*time.Hour).Milliseconds() {
		return 0, "write a time from '1 sec' to '24 hours'"
	}
	return time.Duration(ms) * time.Millisecond, ""
}

// setHTTPAddress accepts an address without credentials and fields.
func (r *Remote) setHTTPAddress(setting string) (ok bool) {
	u, err := url.Parse(setting)
	if err != nil || checkAddress(setting) != "" || u.Hostname() == "" || strings.Contains(setting, "{{") {
		return false
	}
	r.URL, r.TLS = u, u.Scheme == "https"
	return true
}

var headerRegexp = regexp.MustCompile(`^([\w-]+)\s*:\s*([ -~]+)$`)

func (r *Remote) applySSEOption(option, setting string) (hint string, known bool) {
	switch option {
	case "receiver.url":
		if !r.setHTTPAddress(setting) {
			hint = "write an address such as 'https://example.org/events', without a password"
		}
	case "idle.timeout":
		r.IdleTimeout, hint = parseInterval(setting)
	case "headers":
		for part := range strings.SplitSeq(setting, ",") {
			found := headerRegexp.FindStringSubmatch(strings.Trim(part, "' "))
			if found == nil || strings.Contains(part, "{{") {
				return "write headers as 'Name: value, Other: value'", true
			}
			if slices.Contains([]string{"last-event-id", "host", "connection", "upgrade", "content-length", "transfer-encoding", "accept-encoding", "authorization"}, strings.ToLower(found[1])) {
				return "leave out " + found[1] + ", which the source sets; authorization.secret names a secret with the header Authorization", true
			}
			r.Headers = append(r.Headers, KafkaHeader{found[1], found[2]})
		}
	default:
		return "", false
	}
	return hint, true
}

var (
	bucketRegexp = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`)
	regionRegexp = regexp.MustCompile(`^[\w-]{1,40}$`)
	mediaRegexp  = regexp.MustCompile(`^[\w.+-]+/[\w.+-]+(?:;[\w =.-]+)*$`)
)

func (r *Remote) applyS3Option(isSource bool, option, setting string) (hint string, known bool) {
	switch {
	case option == "endpoint.url":
		if !r.setHTTPAddress(setting) || r.URL.RequestURI() != "/" {
			hint = "write an address such as 'https://objects.example.org', without a path"
		}
	case option == "bucket.name":
		if r.Bucket = setting; !bucketRegexp.MatchString(setting) || strings.Contains(setting, "..") {
			hint = "write 3 to 63 small letters, digits, dots and hyphens"
		}
	case option == "aws.region":
		if r.Region = setting; !regionRegexp.MatchString(setting) {
			hint = "write a region such as 'eu-central-1'"
		}
	case option == "aws.access.key":
		r.User = setting
	case option == "object.path":
		r.Path = strings.TrimPrefix(setting, "/")
	case strings.HasPrefix(option, "credential.provider"):
		hint = "write aws.access.key and aws.secret.key.secret: a pipeline never uses the credentials of its machine"
	case option == "poll.interval" && isSource, option == "flush.interval" && !isSource:
		r.Interval, hint = parseInterval(setting)
	case isSource:
		return "", false
	case option == "flush.size":
		if r.FlushRows, _ = strconv.Atoi(setting); r.FlushRows < 1 || r.FlushRows > maxFlushRows {
			hint = "write a number of rows from 1 to " + strconv.Itoa(maxFlushRows)
		}
	case option == "content.type":
		if r.ContentType = setting; !mediaRegexp.MatchString(setting) {
			hint = "write a media type such as 'application/json'"
		}
	case option == "storage.class":
		if r.StorageClass = strings.ToUpper(strings.ReplaceAll(setting, "-", "_")); !regionRegexp.MatchString(setting) {
			hint = "write a class such as 'standard'"
		}
	case option == "versioning.enabled", option == "bucket.acl":
		hint = "leave it out, and set up the bucket before the deployment"
	default:
		return "", false
	}
	return hint, true
}

// complete validates the options once the stream's fields are known. It returns a hint for a missing or invalid option, or "".
func (r *Remote) complete(s *Stream) (hint string) {
	if r.Protocol == S3 && r.URL == nil && r.Region != "" {
		r.setHTTPAddress("https://s3." + r.Region + ".amazonaws.com")
	}
	switch {
	case r.URL == nil && r.Protocol == SSE:
		return "write receiver.url = 'https://example.org/events'"
	case r.URL == nil:
		return "write aws.region for Amazon S3, or endpoint.url for another object store"
	case !r.TLS && r.TLSSecrets != TLSSecrets{}:
		return "write an address with TLS, or leave out the options ssl.*"
	case (r.CertificateSecret == "") != (r.KeySecret == ""):
		return "write both ssl.certificate.secret and ssl.key.secret"
	case r.hasDurability && (s.form != formSource || r.QoS == 0 || r.CleanSession):
		return "leave out durability: only a source with a session and quality.of.service = '1' holds back acknowledgements"
	case r.Protocol == SSE:
		return ""
	case r.Protocol == MQTT && s.form == formSource:
		return r.completeFilter(s)
	}
	for _, found := range placeholderRegexp.FindAllStringSubmatch(r.Path, -1) {
		if s.fieldIndex(found[1]) < 0 {
			return abbreviate(found[0]) + " is not a field: it has " + formatFieldNames(s.Fields)
		}
	}
	switch sample := placeholderRegexp.ReplaceAllString(r.Path, "0"); {
	case strings.Contains(sample, "{{"):
		return "write a field as {{name}}"
	case r.Protocol == S3:
		return r.completeS3(s, sample)
	case !IsPrintable(sample) || strings.ContainsAny(sample, "+#"):
		return "write a topic without + and #, as in topic = 'alarms/{{machine}}'"
	}
	return ""
}

// IsPrintable reports whether a text can be a topic or the key of an object. Brokers close the connection for control characters and noncharacters.
func IsPrintable(text string) bool {
	isBad := func(r rune) bool {
		return r < ' ' || r >= 0x7f && r <= 0x9f || r >= 0xfdd0 && r <= 0xfdef || r&0xfffe == 0xfffe
	}
	return text != "" && len(text) < 1<<16 && !strings.ContainsFunc(text, isBad)
}

// completeFilter replaces each level {{field}} of a topic filter by +, and fills the field from that level.
func (r *Remote) completeFilter(s *Stream) (hint string) {
	levels := strings.Split(r.Path, "/")
	if !IsPrintable(r.Path) || levels[0] == "$share" {
		return "write a topic such as 'sensors/{{room}}/#'; it needs no $share, because one location reads it"
	}
	if hint := checkFilterLevels(levels); hint != "" {
		return hint
	}
	for i, level := range levels {
		if name, ok := placeholder(level); ok {
			levels[i] = "+"
			s.mapping.attributes = append(s.mapping.attributes, attribute{field: name, property: LevelPrefix + strconv.Itoa(i), implied: true})
		}
	}
	r.Path = strings.Join(levels, "/")
	return ""
}

func (r *Remote) completeS3(s *Stream, samplePath string) (hint string) {
	switch m := &s.mapping; {
	case r.Bucket == "":
		return "write bucket.name = 'readings'"
	case (r.User == "") != (r.Secret == ""):
		return "write both aws.access.key and aws.secret.key.secret"
	case s.form == formSource && samplePath != r.Path:
		return "write a prefix without fields in object.path, and take the key from 'trp:key'"
	case len(samplePath) > MaxObjectPath || strings.Contains("/"+samplePath+"/", "/../") || strings.Contains("/"+samplePath+"/", "/./") || strings.Contains("/"+samplePath, "//"):
		return "write an object.path such as 'readings/{{site}}'"
	case m.format == TextFormat:
		return "write map.type = 'json', 'csv' or 'parquet'"
	case m.grouping == no && s.form == formSource:
		return "leave out map.event.grouping.enabled: each row of an object is an event"
	}
	return ""
}

// checkClientIDs refuses two connections with one client id, because a broker would close each in favour of the other.
func (c *checker) checkClientIDs(s *Stream) {
	r := s.Remote()
	sharesID := func(other *Stream) bool {
		o := other.Remote()
		return other != s && o != nil && o.ClientID == r.ClientID && o.URL.Host == r.URL.Host
	}
	if r != nil && r.ClientID != "" && slices.ContainsFunc(c.Streams, sharesID) {
		c.fail(s.at, s.Name+" shares its client.id with another source or sink", "give each its own, or leave client.id out")
	}
}

// checkBucketLoops refuses an S3 sink whose objects would be read by a source that feeds it.
func (c *checker) checkBucketLoops() {
	for _, source := range c.Streams {
		if !source.isRemote(S3) || source.form != formSource {
			continue
		}
		for _, sink := range c.Streams {
			if !sink.isRemote(S3) || sink.form != formSink {
				continue
			}
			from, to := source.Remote(), sink.Remote()
			if from.URL.Host == to.URL.Host && from.Bucket == to.Bucket && strings.HasPrefix(to.Path+"/", from.Path) && c.Feeds(source, sink) {
				c.fail(sink.at, source.Name+" would read the objects of "+sink.Name+" without end", "give the source an object.path that does not cover that of the sink")
			}
		}
	}
}
