package deploy

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/client"
)

// Outstanding is what the deploys of a fabric have not reached.
type Outstanding struct {
	NotSwitched []string                `json:"notSwitched,omitempty"`
	Unmigrated  []client.UnmigratedRows `json:"unmigrated,omitempty"`
}

// ReadOutstanding reads the status of an application, and prints a warning for each finding. notSwitched is what an apply has
// replied, and stands in if the status cannot be read. That is no error, because the command has done its work.
func ReadOutstanding(ctx context.Context, c *client.Client, notSwitched []string, messages io.Writer) Outstanding {
	status, err := client.Application{Client: c}.Status(ctx)
	o := Outstanding{status.NotSwitched, status.Unmigrated}
	if err != nil {
		o = Outstanding{NotSwitched: notSwitched}
		if client.StatusOf(err) != http.StatusForbidden { // a role may deny that operation
			fmt.Fprintln(messages, "warning: the status of the application could not be read:", err)
		}
	}
	if len(o.NotSwitched) > 0 {
		fmt.Fprintf(messages, "warning: not switched yet: %s; a location keeps its earlier code and roles until the deploy reaches it\n", strings.Join(o.NotSwitched, ", "))
	}
	for _, u := range o.Unmigrated {
		fmt.Fprintln(messages, "warning:", describeUnmigrated(u))
	}
	return o
}

func describeUnmigrated(u client.UnmigratedRows) string {
	rows := "rows" // a region may withhold the count
	if u.Rows == 1 {
		rows = "1 row"
	} else if u.Rows > 1 {
		rows = fmt.Sprint(u.Rows, " rows")
	}
	text := fmt.Sprintf("migration %s has left %s of %s", u.Migration, rows, u.Collection)
	if u.Region != "" {
		text += " in " + u.Region
	}
	text += " unmigrated: " + u.Reason
	if len(u.Keys) == 0 {
		return text
	}
	keys := make([]string, len(u.Keys))
	for i, key := range u.Keys {
		keys[i] = strconv.Quote(key)
	}
	return text + "; for example " + strings.Join(keys, ", ")
}
