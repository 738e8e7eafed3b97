// Fails if sink.js has not stored a record. pawl chaos explains a record that is printed as TOPIC/PARTITION@OFFSET.
import { readFileSync } from "node:fs";
import process from "node:process";

/** @param {string} name */
const readLines = (name) => readFileSync(`${process.env.CHAOS_DIR}/${name}`, "utf8").trim().split("\n");

const rows = new Set(readLines("rows"));
for (const line of readLines("input.jsonl")) {
  /** @type {{topic: string, partition: number, offset: number, value: string}} */
  const { topic, partition, offset, value } = JSON.parse(line);
  if (!rows.has(value)) {
    process.stdout.write(`not stored: ${topic}/${partition}@${offset}\n`);
    process.exitCode = 1;
  }
}
