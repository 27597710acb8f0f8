package pipeline

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Kafka holds the options with which a pipeline (a streaming SQL program) reads from Kafka as a source, or writes to it as a sink. The
// program states them as pairs such as bootstrap.servers = 'kafka.example.org:9092', which this file parses and validates.
type Kafka struct {
	Servers []string // host:port of the bootstrap brokers
	Hosts   []string // further brokers that the cluster may advertise; *.example.org:9092 matches all subdomains

	TLS, SASL       bool
	Mechanism, User string
	PasswordSecret  string // the name of a secret, or empty
	TLSSecrets

	// Source options.
	Topics       []string
	Partitions   []int32          // nil for all
	After        map[string]int64 // by topic, the last offset that a new source skips
	Latest       bool             // a new source skips the records that exist
	Group        string           // the consumer group whose offsets a new source starts from; empty for none
	NoCommits    bool             // the source does not report its offsets to that group
	SkipLost     bool             // offsets that Kafka no longer has are reported as a dead letter instead of stopping the source
	Registry     SchemaRegistry
	ReadsHeaders bool // a field comes from the headers of a record

	// Sink options. The strings can contain {{field}} placeholders.
	Topic, Key, Partition string
	NoTransactions        bool
	LocalDurability       bool // rows are sent before a second location has them
	Headers               []KafkaHeader
	TimeField             string // the field with the timestamp of a record; empty for the time of sending
	Compression           string // in lower case; empty for the default
}

// kafkaProperties are the transport properties of a record, which a source can map to fields as "trp:NAME".
var kafkaProperties = []string{"topic", "partition", "offset", "key", "event.timestamp", HeadersProperty, HeaderPrefix + "NAME"}

// kafkaTuning lists settings of other Kafka clients that change no result.
var kafkaTuning = []string{
	"threading.option", "acks", "auto.commit.interval.ms", "batch.size", "buffer.memory", "client.id", "compression.type", "enable.async.commit", "enable.auto.commit",
	"enable.idempotence", "fetch.max.bytes", "fetch.max.wait.ms", "fetch.min.bytes", "heartbeat.interval.ms", "linger.ms", "max.partition.fetch.bytes",
	"max.poll.interval.ms", "max.poll.records", "producer.type", "request.timeout.ms", "retries", "retry.backoff.ms", "session.timeout.ms",
}

var (
	brokerRegexp      = regexp.MustCompile(`^(?:(?:\*\.)?[a-z0-9_][a-z0-9_.-]*|\[[0-9a-f:.]+\]):[1-9]\d{0,4}$`)
	topicRegexp       = regexp.MustCompile(`^[\w.-]+$`)
	placeholderRegexp = regexp.MustCompile(`\{\{(.*?)\}\}`)
)

// IsKafkaTopic reports whether Kafka allows a name for a topic.
func IsKafkaTopic(name string) bool {
	const maxLength = 249
	return len(name) <= maxLength && topicRegexp.MatchString(name) && name != "." && name != ".."
}

// commaList splits a setting, and drops empty and repeated items.
func commaList(setting string) (items []string) {
	for item := range strings.SplitSeq(setting, ",") {
		if item = strings.TrimSpace(item); item != "" && !slices.Contains(items, item) {
			items = append(items, item)
		}
	}
	return items
}

// applyKafkaOption applies an option of a Kafka source or sink. known reports whether it is one. hint is empty on success, and
// otherwise says what to write instead.
func (k *Connector) applyKafkaOption(isSource bool, option, setting string) (hint string, known bool) {
	switch {
	case option == "compression.type" && !isSource:
		k.Kafka.Compression = strings.ToLower(setting) // see checkCompression
		return "", true
	case slices.Contains(kafkaTuning, option):
		k.Ignored = append(k.Ignored, option)
		return "", true
	case option == "optional.configuration":
		for _, item := range commaList(setting) {
			name, text, _ := strings.Cut(item, ":")
			if hint, known = k.applyKafkaOption(isSource, strings.TrimSpace(name), strings.TrimSpace(text)); !known {
				hint = "docs/reference/pipeline-connectors.md lists the settings"
			}
			if hint != "" {
				return abbreviate(name) + ": " + hint, true
			}
		}
		return "", true
	case option == "is.binary.message", option == "seq.enabled", option == "sequence.id":
		if !strings.EqualFold(setting, "false") {
			hint = "leave it out: records are JSON, and are processed once without sequence numbers"
		}
		return hint, true
	}
	if hint, known = k.Kafka.applyConnectionOption(option, setting); known {
		return hint, true
	}
	if isSource {
		return k.Kafka.applySourceOption(option, setting)
	}
	return k.Kafka.applySinkOption(option, setting)
}

func (k *Kafka) applyConnectionOption(option, setting string) (hint string, known bool) {
	switch upper := strings.ToUpper(setting); option {
	case "bootstrap.servers":
		if k.Servers, hint = brokerList(setting); strings.Contains(setting, "*") {
			hint = "write patterns in broker.hosts"
		}
	case "broker.hosts":
		k.Hosts, hint = brokerList(setting)
	case "security.protocol":
		var transport string
		transport, k.SASL = strings.CutPrefix(upper, "SASL_")
		if k.TLS = transport == "SSL"; !k.TLS && transport != "PLAINTEXT" {
			hint = "it is PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"
		}
	case "sasl.mechanism":
		if k.Mechanism = upper; !slices.Contains([]string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"}, upper) {
			hint = "it is PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512"
		}
	case "sasl.username":
		k.User = setting
	case "sasl.password.secret":
		k.PasswordSecret = setting
	default:
		if k.TLSSecrets.applyOption(option, setting) {
			return "", true
		}
		return "store credentials as secrets, and name them in sasl.password.secret, ssl.ca.secret, ssl.certificate.secret and ssl.key.secret",
			strings.HasPrefix(option, "ssl.") || strings.HasPrefix(option, "sasl.")
	}
	return hint, true
}

func brokerList(setting string) (brokers []string, hint string) {
	brokers = commaList(strings.ToLower(setting))
	invalid := func(broker string) bool {
		_, err := strconv.ParseUint(broker[strings.LastIndexByte(broker, ':')+1:], 10, 16)
		return err != nil || !brokerRegexp.MatchString(broker)
	}
	if slices.ContainsFunc(brokers, invalid) {
		hint = "write hosts with their ports, as in 'a.example.org:9092, b.example.org:9092'"
	}
	return brokers, hint
}

func (k *Kafka) applySourceOption(option, setting string) (hint string, known bool) {
	switch option {
	case "topic.list", "topic":
		if k.Topics = commaList(setting); slices.ContainsFunc(k.Topics, func(t string) bool { return !IsKafkaTopic(t) }) {
			hint = "write topics of letters, digits and the characters . _ -, with commas between them"
		}
	case "partition.no.list":
		for item := range strings.SplitSeq(setting, ",") {
			n, err := strconv.ParseUint(strings.TrimSpace(item), 10, 31)
			if k.Partitions = append(k.Partitions, int32(n)); err != nil {
				hint = "write numbers, as in '0,1,2'"
			}
		}
	case "topic.offsets.map":
		k.After = map[string]int64{}
		for _, item := range commaList(setting) {
			topic, offset, _ := strings.Cut(item, "=")
			n, err := strconv.ParseUint(strings.TrimSpace(offset), 10, 62)
			if k.After[strings.TrimSpace(topic)] = int64(n); err != nil {
				hint = "write the last offset to skip, as in 'orders=100, payments=50'"
			}
		}
	case "auto.offset.reset", "subscription.initial.position":
		k.Latest, hint = parseChoice(setting, "latest", "earliest")
	case "group.id":
		k.Group = setting
	case "enable.offsets.commit":
		k.NoCommits, hint = parseChoice(setting, "false", "true")
	case "lost.offsets":
		k.SkipLost, hint = parseChoice(setting, "skip", "wait")
	default:
		return k.Registry.applyOption(option, setting)
	}
	return hint, true
}

func (k *Kafka) applySinkOption(option, setting string) (hint string, known bool) {
	switch sample := placeholderRegexp.ReplaceAllString(setting, "0"); option {
	case "topic":
		if k.Topic = setting; !IsKafkaTopic(sample) {
			hint = "write one topic of letters, digits, the characters . _ - and {{field}}"
		}
	case "partition.no":
		k.Partition = setting
		if _, err := strconv.ParseUint(sample, 10, 31); err != nil {
			hint = "write a number or {{field}}"
		}
	case "key":
		if k.Key = setting; strings.Contains(sample, "{{") {
			hint = "write a field as {{name}}"
		}
	case "headers":
		hint = k.addHeaders(setting)
	case "event.time":
		if k.TimeField = setting; setting == "" {
			hint = "write the name of a field"
		}
	case "durability":
		k.LocalDurability, hint = parseChoice(setting, "local", "2")
	case "enable.transactions":
		k.NoTransactions, hint = parseChoice(setting, "false", "true")
	default:
		return "", false
	}
	return hint, true
}

// complete validates the options once the stream's fields are known, and turns a Key that names a field into a placeholder. It
// returns a hint for a missing or invalid option, or "".
func (k *Kafka) complete(s *Stream) (hint string) {
	switch {
	case len(k.Servers) == 0:
		return "write bootstrap.servers = 'kafka.example.org:9092'"
	case s.form == formSource && len(k.Topics) == 0:
		return "write topic.list = 'orders'"
	case s.form == formSink && k.Topic == "":
		return "write topic = 'alarms'"
	case k.SASL && (k.User == "" || k.PasswordSecret == ""):
		return "write sasl.username and sasl.password.secret"
	case !k.SASL && k.User+k.PasswordSecret+k.Mechanism != "":
		return "write security.protocol = 'SASL_SSL'"
	case !k.TLS && k.CASecret+k.CertificateSecret+k.KeySecret != "":
		return "write security.protocol = 'SSL' or 'SASL_SSL'"
	case (k.CertificateSecret == "") != (k.KeySecret == ""):
		return "write both ssl.certificate.secret and ssl.key.secret"
	}
	for topic := range k.After {
		if !slices.Contains(k.Topics, topic) {
			return "add the topics of topic.offsets.map to topic.list"
		}
	}
	if s.fieldIndex(k.Key) >= 0 { // as in sinks that write to a stream of the fabric, a bare field name selects that field
		k.Key = "{{" + k.Key + "}}"
	}
	if i := s.fieldIndex(k.TimeField); k.TimeField != "" && (i < 0 || s.Fields[i].Type != Long && s.Fields[i].Type != String) {
		return "name a field of the type LONG or STRING in event.time"
	}
	templates := []string{k.Topic, k.Key, k.Partition}
	for _, h := range k.Headers {
		templates = append(templates, h.Template)
	}
	for _, found := range placeholderRegexp.FindAllStringSubmatch(strings.Join(templates, " "), -1) {
		if s.fieldIndex(found[1]) < 0 {
			return abbreviate(found[0]) + " is not a field: it has " + formatFieldNames(s.Fields)
		}
	}
	k.ReadsHeaders = slices.ContainsFunc(s.mapping.attributes, func(a attribute) bool { return a.property == HeadersProperty || s.isHeader(a.property) })
	return k.Registry.complete(&s.mapping)
}
