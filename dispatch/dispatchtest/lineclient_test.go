package dispatchtest_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"

	"github.com/selvedge-db/selvedge/dispatch/dispatchtest"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// lineClient has one connection, and never opens another.
type lineClient struct {
	net.Conn
	replies *bufio.Reader
	session string
}

func dialLine(ctx context.Context, l dispatchtest.Login) (dispatchtest.Client, error) {
	conn, err := testnet.Dial(ctx, "tcp", l.Address)
	if err != nil {
		return nil, err
	}
	c := &lineClient{Conn: conn, replies: bufio.NewReader(conn)}
	if _, err := c.exchange(ctx, "login", map[string]any{"key": l.APIKey, "tenant": l.Tenant, "fabric": l.Fabric, "session": l.Session}); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return c, nil
}

func (c *lineClient) Session() string { return c.session }

func (c *lineClient) Do(ctx context.Context, r dispatchtest.Request) (value.Value, error) {
	return c.exchange(ctx, string(r.Command), map[string]any{
		"collection": r.Collection, "argument": json.RawMessage(r.Argument.String()),
		"region": r.Region, "idempotency": r.IdempotencyKey, "deadline": r.Deadline.String(),
	})
}

func (c *lineClient) exchange(ctx context.Context, verb string, members map[string]any) (value.Value, error) {
	body, err := json.Marshal(members)
	if err != nil {
		return value.Null(), err
	}
	deadline, _ := ctx.Deadline()
	if err := c.SetDeadline(deadline); err != nil {
		return value.Null(), err
	}
	if _, err := fmt.Fprintf(c, "!%s %s\n", verb, body); err != nil {
		return value.Null(), err
	}
	line, err := c.replies.ReadBytes('\n')
	if err != nil {
		return value.Null(), err
	}
	reply, err := value.Parse(line, value.DefaultLimits)
	if err != nil {
		return value.Null(), err
	}
	c.session = text(reply, "session")
	if refusal, refused := reply.Get("error"); refused {
		return value.Null(), dispatchtest.ParseError(refusal)
	}
	return member(reply, "result"), nil
}
