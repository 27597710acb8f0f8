package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// The end users of an application reach the database with tokens. A token comes from a trusted identity provider such as Auth0 (an issuer),
// or is a short-lived one that Selvedge signs itself (a ticket). Its subject is the name of its user.

// endUserCommand holds the state of a running issuer or revoke command.
type endUserCommand struct {
	app   *app
	cmd   *cobra.Command
	users client.EndUsers
}

// withEndUsers makes c connect to the server and then call run.
func withEndUsers(c *cobra.Command, a *app, run func(endUserCommand, []string) error) *cobra.Command {
	c.RunE = func(cmd *cobra.Command, args []string) error {
		connected, err := a.connect(true) // without a read-your-writes session
		if err != nil {
			return err
		}
		warn := func(text string) { fmt.Fprintln(a.err, "warning:", text) }
		return run(endUserCommand{a, cmd, client.EndUsers{Client: connected, Warn: warn}}, args)
	}
	return a.withClientFlags(c)
}

// issuerCommand groups the issuer subcommands.
func (e endUserCommand) issuerCommand() *cobra.Command {
	const setExample = "  selvedge issuer set auth0 auth0.json"
	return holding("issuer", "Manage the identity providers whose tokens a fabric trusts", setExample+"\n  selvedge issuer list",
		withEndUsers(&cobra.Command{Use: "list", Short: "List the token issuers", Example: "  selvedge issuer list", Args: cobra.NoArgs}, e.app, endUserCommand.list),
		withEndUsers(&cobra.Command{Use: "set ISSUER FILE", Short: "Create or replace a token issuer", Example: setExample, Args: cobra.ExactArgs(2),
			Long: "Create or replace a token issuer. FILE, or - for the standard input, has a JSON object with issuer and audience,\n" +
				"roles or roleClaims, and optionally provider, require, roleRequire, trustEmail, jwksUri, subjectPrefix and attributes."}, e.app, endUserCommand.set),
		withEndUsers(&cobra.Command{Use: "remove ISSUER", Short: "Remove a token issuer and invalidate its tokens", Example: "  selvedge issuer remove auth0", Args: cobra.ExactArgs(1)},
			e.app, endUserCommand.remove))
}

// revokeCommand returns the command that invalidates a user's current tokens of both kinds.
func (e endUserCommand) revokeCommand() *cobra.Command {
	return withEndUsers(&cobra.Command{Use: "revoke SUBJECT", Short: "Revoke the tickets and provider tokens of an end user", Example: "  selvedge revoke guest:17", Args: cobra.ExactArgs(1),
		Long: "Revoke the tickets and provider tokens that an end user has now, and close their feeds and connections, at all locations.\n" +
			"SUBJECT is the subject claim; for a ticket, that is its attribute user. Later tickets and tokens work."}, e.app, endUserCommand.revoke)
}

func (e endUserCommand) list([]string) error {
	list, err := e.users.Issuers(e.cmd.Context())
	if err != nil {
		return fmt.Errorf("issuers: %w", err)
	}
	for _, i := range list {
		e.warnAbout(i)
	}
	return e.app.print(list, func(w io.Writer) {
		t := &table{head: []string{"NAME", "ISSUER", "AUDIENCE", "PREFIX", "ROLES"}}
		for _, i := range list {
			t.add(i.Name, i.Issuer, i.Audience, i.SubjectPrefix, strings.Join(i.Roles, ","))
		}
		t.print(w)
	})
}

func (e endUserCommand) warnAbout(i client.Issuer) {
	for _, warning := range i.Warnings {
		e.users.Warn("issuer " + i.Name + ": " + warning)
	}
}

func (e endUserCommand) set(args []string) error {
	const maxBytes = 1 << 20
	text, err := e.app.readText(args[1], maxBytes)
	if err != nil {
		return err
	}
	var issuer client.Issuer
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	decoder.UseNumber() // a required number keeps its digits
	if err := decoder.Decode(&issuer); err != nil {
		return usagef("%s is not the definition of an issuer: %v", args[1], err)
	}
	if rest := bytes.TrimLeft(text[decoder.InputOffset():], "}] \t\r\n"); len(rest) > 0 { // surplus brackets alone lose no setting
		return usagef("%s has text after its JSON object, %q: give one object, and check its braces", args[1], short(string(rest), 60))
	}
	issuer.Name = args[0]
	if err := e.users.SetIssuer(e.cmd.Context(), issuer); err != nil {
		return fmt.Errorf("issuer %s: %w", args[0], err)
	}
	stored, _ := e.users.Issuers(e.cmd.Context()) // a role may deny the list, and the issuer is set anyway
	for _, i := range stored {
		if i.Name == issuer.Name {
			e.warnAbout(i)
		}
	}
	return e.app.done(map[string]any{"issuer": args[0]}, "issuer %s is set", args[0])
}

func (e endUserCommand) remove(args []string) error {
	if err := e.users.DropIssuer(e.cmd.Context(), args[0]); err != nil {
		return fmt.Errorf("issuer %s: %w", args[0], err)
	}
	return e.app.done(map[string]any{"removed": args[0]}, "issuer %s is removed", args[0])
}

func (e endUserCommand) revoke(args []string) error {
	if err := e.users.Revoke(e.cmd.Context(), args[0]); err != nil {
		return fmt.Errorf("revoking %s: %w", args[0], err)
	}
	return e.app.done(map[string]any{"revoked": args[0]}, "the tickets and tokens of %s are revoked", args[0])
}
