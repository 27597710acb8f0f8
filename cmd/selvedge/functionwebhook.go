package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// webhookFlags select the events that call a webhook.
type webhookFlags struct {
	stream, collection, secret string
	changeKinds                []string
	timeout                    time.Duration
	dropBacklog                bool
}

func (a *app) functionWebhookCommand() *cobra.Command {
	var o webhookFlags
	c := a.withClientFlags(&cobra.Command{
		Use:   "webhook NAME URL",
		Short: "Call a URL for each message of a stream or change of a collection",
		Long: "Deploy a function that posts each new message of a stream, or each change of a collection, to a URL as JSON. A collection gets the property\n" +
			"events for it. A request is repeated until it is answered, with the same Idempotency-Key. It is a function like others: fn show, fn logs\nand fn drop take its name.",
		Example: "  selvedge fn webhook booked https://shop.example.org/booked --collection bookings --on insert\n  selvedge fn webhook refunded https://shop.example.org/refunded --stream refunds",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			f, err := o.buildDeployment(args[0], args[1])
			if err != nil {
				return err
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if o.collection != "" {
				if err := a.enableChangeEvents(cmd.Context(), c, o.collection, o.timeout); err != nil {
					return fmt.Errorf("collection %s: %w", o.collection, err)
				}
			}
			previous, lookupErr := c.Deployment(cmd.Context(), f.Name)
			deployed, err := a.deployFunction(cmd.Context(), c, f, o.dropBacklog)
			if err != nil {
				return fmt.Errorf("webhook %s: %w", f.Name, err)
			}
			if lookupErr == nil && previous.Version != deployed.Version {
				fmt.Fprintf(a.err, "note: the webhook replaces the code of the function %s; to undo that: selvedge fn rollback %s %s\n", deployed.Name, deployed.Name, previous.Version)
			}
			return a.done(map[string]any{"function": deployed.Name, "version": deployed.Version}, "%s is deployed, and calls %s for the messages of %s", deployed.Name, f.Hosts[0], f.Stream)
		},
	})
	f := withDropBacklogFlag(c, &o.dropBacklog).Flags()
	f.StringVar(&o.stream, "stream", "", "post the messages of this stream")
	f.StringVar(&o.collection, "collection", "", "post the changes of this collection")
	f.StringSliceVar(&o.changeKinds, "on", nil, "with --collection, only these changes: "+strings.Join(changeTypes(), ", "))
	f.DurationVar(&o.timeout, "timeout", 10*time.Second, "with --collection, how long to wait until all locations publish its changes")
	f.StringVar(&o.secret, "secret", "", "sign with this stored secret: as Standard Webhooks does, and with the HMAC-SHA-256 of the body in the header Selvedge-Signature")
	return c
}

// enableChangeEvents makes a collection publish its changes to the stream COLLECTION:events. It waits for the setting to replicate, because
// a location publishes only the writes that it commits after the setting has arrived.
func (a *app) enableChangeEvents(ctx context.Context, c *client.Client, collection string, timeout time.Duration) error {
	if _, err := c.SetProperties(ctx, collection, map[string]any{"events": true}); err != nil {
		return err
	}
	if _, err := waitForAll(ctx, c, timeout); err != nil && ctx.Err() == nil {
		fmt.Fprintf(a.err, "warning: some locations may not publish the changes of %s yet, and the webhook misses what they commit until then: %v\n", collection, err)
	}
	return ctx.Err()
}

func changeTypes() []string { return []string{"insert", "update", "remove", "expire"} }

// buildDeployment generates the function that implements a webhook.
func (o *webhookFlags) buildDeployment(name, address string) (client.Deployment, error) {
	target, err := url.Parse(address)
	switch {
	case err != nil || target.Scheme != "https" && target.Scheme != "http" || target.Host == "" || target.User != nil:
		return client.Deployment{}, usagef("the URL must be https://HOST/PATH or http://HOST/PATH, without a password")
	case (o.stream == "") == (o.collection == ""):
		return client.Deployment{}, usagef("the webhook needs exactly one trigger: either --stream or --collection")
	case len(o.changeKinds) > 0 && o.collection == "":
		return client.Deployment{}, usagef("--on needs --collection")
	}
	for _, kind := range o.changeKinds {
		if !slices.Contains(changeTypes(), kind) {
			return client.Deployment{}, usagef("--on %s: want %s", kind, strings.Join(changeTypes(), ", "))
		}
	}
	literal := func(v any) []byte {
		text, _ := json.Marshal(v) // strings always marshal
		return text
	}
	f := client.Deployment{Name: name, Stream: o.stream, Hosts: []string{strings.ToLower(target.Host)}, Code: "export default function (event, db, { secrets }) {\n"}
	if o.collection != "" {
		f.Stream = o.collection + ":events"
	}
	if len(o.changeKinds) > 0 {
		f.Code += fmt.Sprintf("  if (!%s.includes(event.value.type)) return\n", literal(o.changeKinds))
	}
	f.Code += "  const body = JSON.stringify(event.text ?? event.payload ?? event.value)\n  const headers = { 'Content-Type': 'application/json' }\n"
	if o.secret == "" {
		f.Code += fmt.Sprintf("  db.request(%s, { headers, body })\n}\n", literal(address))
		return f, nil
	}
	f.Secrets = []string{o.secret}
	f.Code += fmt.Sprintf(signedWebhookTail, literal(o.secret), literal(address))
	return f, nil
}

// signedWebhookTail ends the code of a webhook with a secret. The catch is for older servers, which reject the option "sign".
// It hides no other error, because the second request would throw the same one.
const signedWebhookTail = `  headers['Selvedge-Signature'] = secrets.sign(%[1]s, body)
  try {
    db.request(%[2]s, { headers, body, sign: %[1]s })
  } catch {
    console.warn('no Standard Webhooks signature: a location runs an older version')
    db.request(%[2]s, { headers, body })
  }
}
`
