package bench

import (
	"strings"

	"github.com/selvedge-db/selvedge/bench/world"
)

// worldSystem is a system of bench/peers/testdata/world, by the name of its result.
type worldSystem struct{ result, label string }

func worldSystems() []worldSystem {
	return []worldSystem{
		{"world-selvedge", "Selvedge"},
		{"world-selvedge-failover", "Selvedge, failover"},
		{"world-postgres-primary", "PostgreSQL, one primary"},
		{"world-postgres-logical", "PostgreSQL, logical"},
		{"world-mongodb", "MongoDB"},
		{"world-couchdb", "CouchDB"},
	}
}

// worldRow has a cell for each system, which shows one or more figures.
type worldRow struct {
	what  string
	names []string
}

type worldTable struct {
	title string
	rows  []worldRow
}

func worldTables() []worldTable {
	of := func(what string, names ...string) worldRow { return worldRow{what, names} }
	var latencies []worldRow
	for _, kind := range [][2]string{{"read", "Reads"}, {"write", "Likes and carts"}, {"sale", "Sales"}} {
		latencies = append(latencies, of("**"+kind[1]+"**, all cities", kind[0]+"_p50", kind[0]+"_p99"))
		for city := range world.Cities {
			name := world.Place(city).ID + "_" + kind[0]
			latencies = append(latencies, of(world.Place(city).City, name+"_p50", name+"_p99"))
		}
	}
	answered := func(side string) []string {
		return []string{side + "_read_percent", side + "_write_percent", side + "_sale_percent"}
	}
	return []worldTable{
		{"Latency in ms, p50 / p99", append(latencies, of("**Until a write shows everywhere**", "visible_p50", "visible_p99"))},
		{"Rates and costs", []worldRow{
			of("Steady load: failed requests", "failed"),
			of("Steady load: kB/s between cities", "kb_per_second"),
			of("Steady load: cores that the servers use", "steady_cores"),
			of("Full load: writes per second, until all cities have all", "writes_per_second"),
			of("Full load: those from the slowest city", "slowest_city_per_second"),
			of("Full load: bytes between cities per write", "bytes_per_write"),
			of("Full load: µs of processor time per write, all servers", "server_cpu_us"),
		}},
		{"During and after the cut", []worldRow{
			of("Sydney: % answered of reads / likes and carts / sales", answered("remote")...),
			of("The other cities: the same", answered("rest")...),
			of("Items sold in Sydney / in the other cities", "remote_sold", "rest_sold"),
			of("Oversold items", "oversold"),
			of("Items left unsold", "unsold"),
			of("Likes lost / counted twice", "lost_likes", "surplus_likes"),
			of("Lost lines of carts", "lost_lines"),
			of("Seconds until all cities agree", "converged_seconds"),
		}},
	}
}

func (r worldRow) cell(all figures, system worldSystem) string {
	var texts []string
	for _, name := range r.names {
		v, _, ok := one(system.result, name)(all)
		if _, _, audited := one(system.result, "converged")(all); !ok && audited && name == "converged_seconds" {
			return "did not converge"
		} else if !ok {
			return "not measured"
		}
		texts = append(texts, number(v))
	}
	return strings.Join(texts, " / ")
}

// worldText returns tables with a column for each system, and their settings.
func worldText(all figures, notes runNotes) string {
	var b strings.Builder
	b.WriteString(notes.line())
	line := func(first string, cell func(worldSystem) string) {
		b.WriteString("| " + first + " |")
		for _, system := range worldSystems() {
			b.WriteString(" " + cell(system) + " |")
		}
		b.WriteString("\n")
	}
	for _, t := range worldTables() {
		b.WriteString("### " + t.title + "\n\n")
		line("figure", func(s worldSystem) string { return s.label })
		b.WriteString(strings.Repeat("|---", 1+len(worldSystems())) + "|\n")
		for _, r := range t.rows {
			line(r.what, func(s worldSystem) string { return r.cell(all, s) })
		}
		b.WriteString("\n")
	}
	b.WriteString("### Versions and settings\n\n| system | settings |\n|---|---|\n")
	for _, system := range worldSystems() {
		b.WriteString("| " + system.label + " | " + strings.Join(notes.distinct(system.result), " and ") + " |\n")
	}
	return b.String() + "\n"
}
