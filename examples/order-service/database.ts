// Stands for the service's database: SQLite in a process of its own, which you can kill. `PUT /ID` books
// the amount in its body, unless that order is booked already, and returns the number of its invoice.

import { createServer } from "node:http";
import { DatabaseSync } from "node:sqlite";
import { text } from "node:stream/consumers";

const [port, file = "orders.db"] = process.argv.slice(2);
const database = new DatabaseSync(file);
database.exec(
  "CREATE TABLE IF NOT EXISTS invoices (number INTEGER PRIMARY KEY, id TEXT UNIQUE, cents INTEGER)",
);
const book = database.prepare(
  "INSERT INTO invoices (id, cents) VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET id = id RETURNING number",
);

createServer((request, response) => {
  const id = (request.url ?? "").slice(1);
  text(request)
    .then((cents) => response.end(`${book.get(id, Number(cents))?.["number"]}`))
    .catch(() => response.writeHead(500).end());
}).listen(Number(port), "127.0.0.1", () => console.log("ready"));
