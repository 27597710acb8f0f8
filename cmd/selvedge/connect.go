package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/contexts"
	"github.com/selvedge-db/selvedge/internal/textinput"
)

// globalFlags are those of the commands that talk to a location.
type globalFlags struct {
	url, apiKey, fabric, output string
	user, password, ca, context string
	region                      string // see regionalCommands
}

// withClientFlags adds the flags of commands that talk to a location.
func (a *app) withClientFlags(c *cobra.Command) *cobra.Command {
	f := c.Flags()
	f.StringVar(&a.flags.url, "url", "", "address of the location, or a comma-separated list: the first available one is used ($SELVEDGE_URL, else that of the context, else "+client.DefaultURL+")")
	f.StringVar(&a.flags.apiKey, "api-key", "", "API key, TENANT.KEYID.SECRET ($SELVEDGE_API_KEY)")
	f.StringVar(&a.flags.user, "user", "", "user, instead of an API key ($SELVEDGE_USER)")
	f.StringVar(&a.flags.password, "password", "", "password of the user ($SELVEDGE_PASSWORD)")
	f.StringVar(&a.flags.ca, "ca", "", "PEM file with the server's CA certificate ($SELVEDGE_CA)")
	f.StringVar(&a.flags.fabric, "fabric", client.SystemFabric, "database ($SELVEDGE_FABRIC)")
	f.StringVar(&a.flags.context, "context", "", "name of a saved address and credentials ($SELVEDGE_CONTEXT; selvedge help contexts)")
	return c
}

// showCommand completes a command that fetches one object by its name and prints it. kind names the type of the object in errors.
func showCommand[T any](a *app, kind string, fetch func(*client.Client, context.Context, string) (T, error), write func(io.Writer, T), c *cobra.Command) *cobra.Command {
	c.Args = cobra.ExactArgs(1)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := a.connect(true)
		if err != nil {
			return err
		}
		found, err := fetch(c, cmd.Context(), args[0])
		if err != nil {
			return fmt.Errorf("%s %s: %w", kind, args[0], err)
		}
		return a.print(found, func(w io.Writer) { write(w, found) })
	}
	return a.withClientFlags(c)
}

// layer is one of the places that say where to connect and as whom.
type layer struct {
	contexts.Context
	from string // in words, for messages
	kind layerKind
}

type layerKind uint8

const (
	spoken    layerKind = iota // flags
	ambient                    // the environment
	asked                      // --context
	preferred                  // $SELVEDGE_CONTEXT, or the context in use
)

// credentials tells whether those of the layer may go to an address that another layer gave. What belongs to the planet of
// a context goes to no other unless the command line says so, and a context that the command line names is whole: what the
// environment has for another planet does not go there.
func (l *layer) credentials(address layerKind) bool {
	switch l.kind {
	case ambient:
		return address != asked
	case preferred:
		return address == preferred
	}
	return true
}

// keyFrom is where the credentials of the layer came from, in words.
func (l *layer) keyFrom() string {
	key := l.APIKey != ""
	switch {
	case l.kind == spoken && key:
		return "--api-key"
	case l.kind == spoken:
		return "--user"
	case l.kind == ambient && key:
		return "$SELVEDGE_API_KEY"
	case l.kind == ambient:
		return "$SELVEDGE_USER"
	}
	return l.from
}

// layers lists the places, the strongest first: the flags, --context, the environment, and the context of
// $SELVEDGE_CONTEXT or else the one in use. The latter was chosen for its own planet: it does not count where an
// address is given, so that its credentials go nowhere else.
func (a *app) layers() ([]layer, error) {
	f := a.flags
	flags := layer{contexts.Context{URL: f.url, APIKey: f.apiKey, User: f.user, Password: f.password, CA: f.ca}, "--url", spoken}
	if f.fabric != client.SystemFabric || a.cmd != nil && a.cmd.Flags().Changed("fabric") {
		flags.Fabric = f.fabric
	}
	environment := layer{contexts.Context{URL: a.environ("SELVEDGE_URL", ""), APIKey: a.environ("SELVEDGE_API_KEY", ""), User: a.environ("SELVEDGE_USER", ""),
		Password: a.environ("SELVEDGE_PASSWORD", ""), CA: a.environ("SELVEDGE_CA", ""), Fabric: a.environ("SELVEDGE_FABRIC", "")}, "$SELVEDGE_URL", ambient}
	named := a.environ("SELVEDGE_CONTEXT", "")
	switch {
	case f.context != "":
		c, err := a.context(f.context)
		return []layer{flags, {c, "context " + f.context, asked}, environment}, err
	case named != "":
		c, err := a.context(named)
		return []layer{flags, environment, {c, "context " + named + ", which $SELVEDGE_CONTEXT names", preferred}}, err
	case flags.URL != "" || environment.URL != "":
		return []layer{flags, environment}, nil
	}
	book, err := a.book()
	if err != nil || book.Current == "" {
		return []layer{flags, environment}, err
	}
	c, err := book.Find(book.Current)
	return []layer{flags, environment, {c, "context " + book.Current + ", which is in use", preferred}}, err
}

func (a *app) context(name string) (contexts.Context, error) {
	book, err := a.book()
	if err != nil {
		return contexts.Context{}, err
	}
	c, err := book.Find(name)
	if err != nil {
		return c, usageError{err}
	}
	return c, nil
}

// book opens the file with the contexts.
func (a *app) book() (*contexts.Book, error) {
	file := contexts.File(func(name string) string { return a.environ(name, "") })
	book, wide, err := contexts.Open(file)
	if wide {
		fmt.Fprintf(a.err, "warning: others can read %s, which may hold secrets: chmod 600 it\n", file)
	}
	return book, err
}

// first is the strongest layer's text, and the layer's name.
func first(layers []layer, of func(*layer) string) (text, from string) {
	for i := range layers {
		if text := of(&layers[i]); text != "" {
			return text, layers[i].from
		}
	}
	return "", ""
}

// settings are where to connect and as whom. Credentials are taken from one layer; the password of a user may also
// come from the environment.
func (a *app) settings() (cfg client.Config, ca string, err error) {
	layers, err := a.layers()
	if err != nil {
		return cfg, "", err
	}
	cfg.URL, a.urlFrom = first(layers, func(l *layer) string { return l.URL })
	cfg.Fabric, _ = first(layers, func(l *layer) string { return l.Fabric })
	ca, _ = first(layers, func(l *layer) string { return l.CA })
	address := spoken
	if i := slices.IndexFunc(layers, func(l layer) bool { return l.URL != "" }); i >= 0 {
		address = layers[i].kind
	}
	for i, l := range layers {
		if l.APIKey == "" && l.User == "" || !l.credentials(address) {
			continue
		}
		cfg.APIKey, cfg.User, cfg.Password = l.APIKey, l.User, l.Password
		a.keyFrom = l.keyFrom()
		if cfg.Password == "" && i == 0 { // a user on the command line
			cfg.Password = a.environ("SELVEDGE_PASSWORD", "")
		}
		break
	}
	if a.flags.password != "" {
		cfg.Password = a.flags.password
	}
	if cfg.APIKey == "" && cfg.User != "" && cfg.Password == "" {
		a.keyFrom += ", without a password (--password, $SELVEDGE_PASSWORD)"
	}
	cfg.URL = withScheme(cfg.URL)
	return cfg, ca, nil
}

// withScheme makes URLs of addresses as listeners write them, one or several with commas between them.
func withScheme(list string) string {
	if list == "" {
		return ""
	}
	parts := strings.Split(list, ",")
	for i, part := range parts {
		if parts[i] = strings.TrimSpace(part); !strings.Contains(part, "://") {
			parts[i] = "http://" + parts[i]
		}
	}
	return strings.Join(parts, ",")
}

// connect makes the client that flags, environment and contexts ask for.
func (a *app) connect(sessionless bool) (*client.Client, error) {
	return a.connectWith(client.Config{Sessionless: sessionless})
}

// connectWith does so with what the configuration says about how to call.
func (a *app) connectWith(how client.Config) (*client.Client, error) {
	if a.cmd != nil && takesRegion(a.cmd) && a.cmd.Flags().Changed("region") && a.flags.region == "" { // an unset variable must not select all regions
		return nil, usagef("--region is empty: name a region, or leave the flag out")
	}
	cfg, ca, err := a.settings()
	if err != nil {
		return nil, err
	}
	cfg.Sessionless, cfg.Retries, cfg.Outage = how.Sessionless, how.Retries, a.outage
	cfg.SessionLost = func(locations []string) {
		fmt.Fprintf(a.err, "warning: writes that were seen here before are gone for good: no other location had the last ones of %s\n",
			strings.Join(locations, ", "))
	}
	if cfg.Fabric == "" && a.cmd != nil {
		cfg.Fabric = defaultFabric(a.cmd.CommandPath(), ".", a.err)
	}
	if cfg.Fabric != "" {
		a.flags.fabric = cfg.Fabric
	}
	if ca != "" {
		if cfg.HTTP, err = trusting(ca); err != nil {
			return nil, err
		}
	}
	c, err := client.New(cfg)
	if err != nil {
		return nil, usageError{err}
	}
	a.url = c.URL()
	if a.flags.region != "" {
		c = c.InRegion(a.flags.region)
	}
	return c, nil
}

// trusting is an HTTP client for servers whose certificates the file vouches
// for.
func trusting(file string) (*http.Client, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("authority of the certificate: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(textinput.UTF8(text)) {
		return nil, fmt.Errorf("%s holds no certificate in PEM form", file)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}, ForceAttemptHTTP2: true}
	transport.IdleConnTimeout = 5 * time.Second // a location closes a connection that sends no request in its first ten seconds
	return &http.Client{Transport: transport}, nil
}

// isHere tells whether a host is this machine.
func isHere(host string) bool {
	host = strings.TrimPrefix(host, "api-")
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}
