package node

import (
	"cmp"

	"github.com/selvedge-db/selvedge/mesh"
)

// cityAliases maps common city and airport codes to the code under which package mesh lists the same city.
func cityAliases() map[string]string {
	return map[string]string{
		"aep": "eze", "arn": "sto", "ber": "txl", "bjs": "pek", "bue": "eze", "buh": "otp", "cdg": "par", "cgk": "jkt",
		"chi": "ord", "dca": "wdc", "dfw": "dal", "dtt": "dtw", "ewr": "jfk", "gru": "sao", "hnd": "tok", "hou": "iah",
		"iad": "wdc", "icn": "sel", "kix": "osa", "lga": "jfk", "lgw": "lon", "lhr": "lon", "mow": "dme", "mxp": "mil",
		"nrt": "tok", "nyc": "jfk", "ory": "par", "rio": "gig", "rom": "fco", "sha": "pvg", "svo": "dme", "sxf": "txl",
		"tyo": "tok", "was": "wdc", "waw": "war", "ymq": "yul", "yto": "tor", "yyz": "tor",
	}
}

// findCity returns the place that a city or airport code stands for, with that code as its ID.
func findCity(code string) (mesh.Place, bool) {
	if code == "sfo" { // package mesh lists only nearby San Jose
		return mesh.Place{ID: code, City: "San Francisco", Country: "US", Latitude: 37.77, Longitude: -122.42}, true
	}
	place, found := mesh.FindPlace(cmp.Or(cityAliases()[code], code))
	place.ID = code
	return place, found
}
