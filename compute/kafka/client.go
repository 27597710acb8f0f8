// Package kafka reads and writes the topics of a Kafka cluster for pipelines. It stores nothing: its caller commits the offsets of a Source
// together with the records.
//
// # Guarantees
//
//   - Every connection goes through Config.Dial, and to a broker or schema registry that the pipeline's program names, even if the cluster advertises others.
//   - A Source delivers each committed record after its offsets once, in the order of its partition. It reports records that the cluster has lost.
//   - A Sink commits records together with a mark (the caller's checkpoint). The next Sink with the same id reads it, and fences earlier Sinks.
//   - Calls end within a time limit. After an error the caller closes the Source or Sink and opens another.
package kafka

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	dialTimeout  = 10 * time.Second
	retryTimeout = 3 * time.Second // short, so that a failure shows in the status; the caller tries again
	callTimeout  = 30 * time.Second

	maxResponseBytes = 16 << 20 // also of a batch after decompression
)

// Config is what a Source or Sink needs to reach its cluster.
type Config struct {
	*pipeline.Kafka
	Credentials map[string]string // the values of Kafka.Secrets, by name
	Dial        func(ctx context.Context, address string) (net.Conn, error)
	Clock       env.Clock
}

// Record is a record of a topic.
type Record struct {
	Topic      string
	Partition  int32 // a Sink without the option partition.no chooses it by the key
	Offset     int64
	Time       int64 // Unix milliseconds; a Sink uses it only with the option event.time
	Key, Value []byte
	ID         string   // a Sink sends it as the header selvedge-id
	Headers    []Header // a Source keeps them only if the program reads them

	registry *registry // that of its Source, or nil
}

// Header is a header of a record.
type Header = kgo.RecordHeader

// client is a connection to a cluster.
type client struct {
	*kgo.Client
	cfg       Config
	tls       *tls.Config           // nil without TLS
	dialErr   atomic.Pointer[error] // the last failed dial, which explains a timeout
	abort     context.CancelFunc    // fails all requests
	closeOnce sync.Once
}

func newClient(cfg Config, options ...kgo.Opt) (c *client, err error) {
	c = &client{cfg: cfg}
	if c.tls, err = tlsConfig(&cfg); err != nil {
		return nil, err
	}
	if cfg.SASL {
		options = append(options, kgo.SASL(saslMechanism(&cfg)))
	}
	var ctx context.Context
	ctx, c.abort = context.WithCancel(context.Background())
	// This package builds some requests itself, in the form of these versions. Later brokers accept them.
	c.Client, err = kgo.NewClient(append(options, kgo.MaxVersions(kversion.V3_7_0()), kgo.WithContext(ctx), kgo.SeedBrokers(cfg.Servers...), kgo.Dialer(c.dial),
		kgo.ClientID("selvedge"), kgo.DisableClientMetrics(), kgo.RetryTimeout(retryTimeout), kgo.MetadataMinAge(time.Second/4),
		kgo.FetchMaxBytes(maxFetchBytes), kgo.BrokerMaxReadBytes(maxResponseBytes))...)
	if err != nil {
		c.abort()
		return nil, err
	}
	return c, nil
}

func (c *client) close() { c.closeOnce.Do(c.shutDown) }

func (c *client) shutDown() {
	c.abort() // otherwise Close waits for brokers that may be unreachable
	c.Close()
}

func saslMechanism(cfg *Config) sasl.Mechanism {
	auth := scram.Auth{User: cfg.User, Pass: cfg.Credentials[cfg.PasswordSecret]}
	switch cfg.Mechanism {
	case "SCRAM-SHA-256":
		return auth.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		return auth.AsSha512Mechanism()
	}
	return plain.Auth{User: auth.User, Pass: auth.Pass}.AsMechanism()
}

func tlsConfig(cfg *Config) (*tls.Config, error) {
	if !cfg.TLS {
		return nil, nil
	}
	return requests.TLSConfig(cfg.Credentials, cfg.CASecret, cfg.CertificateSecret, cfg.KeySecret)
}

// dial opens every connection of the client.
func (c *client) dial(ctx context.Context, _, address string) (conn net.Conn, err error) {
	defer func() {
		if err != nil {
			c.dialErr.Store(&err)
		}
	}()
	if !requests.HostGranted(strings.ToLower(address), slices.Concat(c.cfg.Servers, c.cfg.Hosts)) {
		return nil, fmt.Errorf("the cluster names the broker %.300q, and the program does not: add it to broker.hosts", address)
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if conn, err = c.cfg.Dial(ctx, address); err != nil || c.tls == nil {
		return conn, err
	}
	config := c.tls.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // the dial has checked it
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // the handshake's error is the cause
		return nil, err
	}
	return secure, nil
}

// call runs do with callTimeout. A timeout or cancellation closes the client, because nothing else aborts a write in flight.
func (c *client) call(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, c.close)()
	c.dialErr.Store(nil)
	err := do(ctx)
	if err == nil || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return err
	}
	if cause := c.dialErr.Load(); cause != nil {
		return *cause
	}
	return fmt.Errorf("the brokers do not answer within %s", callTimeout)
}

// describeTopics fetches the metadata of topics, and the id of their cluster, which may be empty. It fails if one does not exist.
func (c *client) describeTopics(ctx context.Context, names []string) (_ map[string]kmsg.MetadataResponseTopic, cluster string, _ error) {
	q := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		q.Topics = append(q.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	got, err := q.RequestWith(ctx, c)
	if err != nil {
		return nil, "", err
	}
	out := map[string]kmsg.MetadataResponseTopic{}
	for _, name := range names {
		i := slices.IndexFunc(got.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.Topic != nil && *t.Topic == name })
		if i < 0 || got.Topics[i].ErrorCode == kerr.UnknownTopicOrPartition.Code {
			return nil, "", fmt.Errorf("the topic %s does not exist: create it", name)
		}
		if err := kerr.ErrorForCode(got.Topics[i].ErrorCode); err != nil {
			return nil, "", fmt.Errorf("the topic %s: %w", name, err)
		}
		out[name] = got.Topics[i]
	}
	if got.ClusterID != nil {
		cluster = *got.ClusterID
	}
	return out, cluster, nil
}

// groupOffsets returns what a consumer group has committed. It fails while a transaction with such offsets is open.
func (c *client) groupOffsets(ctx context.Context, group string) (map[partitionID]kmsg.OffsetFetchResponseTopicPartition, error) {
	q := kmsg.NewPtrOffsetFetchRequest()
	q.Group, q.RequireStable = group, true
	got, err := q.RequestWith(ctx, c)
	if err == nil {
		err = kerr.ErrorForCode(got.ErrorCode)
	}
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the offsets of the group %s: %w", group, err)
	}
	out := map[partitionID]kmsg.OffsetFetchResponseTopicPartition{}
	for _, t := range got.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("reading the offsets of the group %s: %w", group, err)
			}
			if p.Offset >= 0 {
				out[partitionID{t.Topic, p.Partition}] = p
			}
		}
	}
	return out, nil
}
