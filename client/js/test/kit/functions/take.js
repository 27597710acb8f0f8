export default function ({ value }, db) {
  db.increment('stock', { _key: value.item, left: -value.count })
}
