package userfile

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/placement/cities"
)

// To plan where to run the database, an operator supplies a table of where its users are, such as an analytics export. The header can be in
// many languages, so this file guesses which columns give the place and which the number of users.

// The kinds of columns.
const (
	idColumn        = "id"
	cityColumn      = "city"
	regionColumn    = "region"
	countryColumn   = "country"
	latitudeColumn  = "latitude"
	longitudeColumn = "longitude"
	countColumn     = "count"
)

// columns maps each kind of column to its name in the file.
type columns map[string]string

// hasPosition reports whether the columns identify a place.
func (c columns) hasPosition() bool {
	return c[cityColumn] != "" || c[countryColumn] != "" || c[latitudeColumn] != "" && c[longitudeColumn] != ""
}

// columnSynonyms lists the common names for each kind of column, normalized by cities.Fold, in order of preference.
func columnSynonyms() []struct{ kind, names string } {
	return []struct{ kind, names string }{
		{latitudeColumn, "latitude,lat,breitengrad,geografische breite,geographische breite,breite,latitud,latitudine,breddegrad,y"},
		{longitudeColumn, "longitude,lon,lng,long,langengrad,laengengrad,geografische lange,geographische lange,lange,laenge,longitud,longitudine,lengdegrad,x"},
		{cityColumn, "city,city name,town,town city,municipality,stadt,ort,wohnort,gemeinde,ville,commune,ciudad,localidad,municipio,cidade,citta,comune,stad,plaats,by,kaupunki," +
			"miasto,mesto,sehir,город,都市,城市,도시,metro,metro area,place,location,coordinates,coordinate,latlng,lat lng,latlon,lat lon,latitude longitude,koordinaten,geo,name"},
		{countryColumn, "country,country name,country code,country region,nation,land,staat,pays,pais,paese,kraj,maa,ulke,страна,国,国家,국가,country territory"},
		{regionColumn, "region,state,province,state province,bundesland,departement,provincia,estado,regione"},
		{countColumn, "active users,total users,users,user,unique users,unique visitors,customers,visitors,subscribers,accounts,clients,players,devices,members,people,sessions,visits," +
			"nutzer,benutzer,anwender,kunden,besucher,mitglieder,einwohner,anzahl,utilisateurs,visiteurs,habitants,nombre,usuarios,clientes,visitantes,cantidad," +
			"utenti,clienti,visitatori,gebruikers,klanten,bezoekers,aantal,uzytkownicy,liczba,population,pop,number,count,total,requests,weight,share,percent"},
		{idColumn, "id,code,key,iata,site"},
	}
}

// recognizeColumns matches the names of a header against columnSynonyms.
func recognizeColumns(header []string) columns {
	found := columns{}
	folded := make([]string, len(header))
	for i, name := range header {
		folded[i] = cities.Fold(name)
	}
	for _, kind := range columnSynonyms() {
		for name := range strings.SplitSeq(kind.names, ",") {
			if at := slices.Index(folded, name); at >= 0 {
				found[kind.kind] = header[at]
				break
			}
		}
	}
	if found[countColumn] == "" { // as in "Number of customers (2025)"
		found.guessCount(header, folded)
	}
	return found
}

// guessCount picks the first column whose name contains a word for users as the count column.
func (c columns) guessCount(header, folded []string) {
	for _, kind := range columnSynonyms() {
		for name := range strings.SplitSeq(kind.names, ",") {
			for i, columnName := range folded {
				if kind.kind == countColumn && slices.Contains(strings.Fields(columnName), name) && !slices.Contains(c.list(), header[i]) {
					c[countColumn] = header[i]
					return
				}
			}
		}
	}
}

// list returns the names of the recognized columns.
func (c columns) list() (out []string) {
	for _, name := range c {
		out = append(out, name)
	}
	return out
}
