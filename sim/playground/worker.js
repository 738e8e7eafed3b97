"use strict";

// A worker has the simulator in it, which takes over onmessage once it runs.
importScripts("wasm_exec.js");

onmessage = ({ data }) => {
  run(data).catch((e) => setTimeout(() => { throw e; })); // or the page would not hear of it
};

async function run({ program, plan }) {
  const packed = await fetch(program);
  if (!packed.ok) throw new Error(`${program}: ${packed.status}`);
  const code = packed.body.pipeThrough(new DecompressionStream("gzip"));
  const go = new Go();
  go.argv.push(plan);
  const response = new Response(code, { headers: { "Content-Type": "application/wasm" } });
  const { instance } = await WebAssembly.instantiateStreaming(response, go.importObject);
  let status;
  go.exit = (code) => { status = code; };
  await go.run(instance);
  if (status !== 0) throw new Error("see the browser console");
}
