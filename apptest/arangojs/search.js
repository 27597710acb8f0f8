// Analyzers, search indexes and views.
"use strict";

const { aql } = require("arangojs/aql");

const { check, fails } = require("../planet");

/** @param {import("arangojs").Database} db */
module.exports = async function search(db) {
  /** @param {import("arangojs/aql").AqlQuery} query */
  const all = async (query) => (await db.query(query)).all();
  const books = await db.createCollection("books");
  await books.saveAll([{ _key: "a", title: "Running foxes", tags: "red,wild", e: [1, 0] }, { _key: "b", title: "Dogs", tags: "tame", e: [0, 1] }]);

  const csv = db.analyzer("csv");
  check(await csv.exists(), false, "no analyzer yet");
  check((await csv.create({ type: "delimiter", properties: { delimiter: "," } })).type, "delimiter", "an analyzer");
  check((await db.listAnalyzers()).at(-1).name, "csv", "the analyzers");

  const view = await db.createView("shelf", { type: "arangosearch", links: { books: { fields: { title: { analyzers: ["text_en"] } } } } });
  check(await all(aql`FOR d IN ${view} SEARCH PHRASE(d.title, "run fox", "text_en") SORT BM25(d) DESC RETURN d._key`), ["a"], "a phrase");
  check((await view.updateProperties({ commitIntervalMsec: 5 })).links.books.analyzers, ["identity"], "an update keeps the links");
  check((await view.replaceProperties(await view.properties())).commitIntervalMsec, 5, "a reply can be sent back");
  check((await view.rename("rack")).name, "rack", "renamed");
  check([await view.drop(), await view.exists()], [true, false], "dropped");

  const index = await books.ensureIndex({ type: "inverted", name: "tags", fields: [{ name: "tags", analyzer: "csv" }] });
  const alias = await db.createView("tagged", { type: "search-alias", indexes: [{ collection: "books", index: "tags" }] });
  check((await db.listViews()).map((v) => v.type), ["search-alias"], "the views");
  check(await all(aql`FOR d IN ${alias} SEARCH d.tags == "wild" RETURN d._key`), ["a"], "an alias");
  await fails(books.dropIndex(index), 30210, 409);
  await fails(csv.drop(), 30210, 409);

  await books.ensureIndex({ type: "vector", fields: ["e"], params: { metric: "cosine", dimension: 2, nLists: 1 } });
  check(await all(aql`FOR d IN ${books} SORT APPROX_NEAR_COSINE(d.e, [1, 9]) DESC LIMIT 1 RETURN d._key`), ["b"], "the nearest vector");
  await alias.drop();
  await books.drop();
  check((await csv.drop()).name, "csv", "the analyzer is dropped");
};
