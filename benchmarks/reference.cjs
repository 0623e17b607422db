// snarkjs, driven from Python: each command is one line of JSON, and so is its result.
//
// Times are taken inside the process, after a first run that is not counted. So they include
// neither Node's start nor the compilation of its WebAssembly.
"use strict";

const fs = require("node:fs");
const readline = require("node:readline");
const snarkjs = require("snarkjs");

// snarkjs leaves some files open, and Node ends when it collects one. So each command closes its own.
const openFiles = [];
const open = fs.promises.open;
fs.promises.open = async (...args) => {
  const file = await open(...args);
  openFiles.push(file);
  return file;
};

const quiet = undefined; // snarkjs' loggers are optional, all but one
const silent = Object.fromEntries(["debug", "info", "warn", "error"].map((level) => [level, () => {}]));

async function timed(work) {
  const cpu = process.cpuUsage();
  const start = process.hrtime.bigint();
  const result = await work();
  const wall = Number(process.hrtime.bigint() - start) / 1e9;
  const spent = process.cpuUsage(cpu);
  return { result, wall, cpu: (spent.user + spent.system) / 1e6 };
}

async function repeated(count, work) {
  await work();
  const runs = [];
  let result;
  for (let i = 0; i < count; i++) {
    const run = await timed(work);
    result = run.result;
    runs.push([run.wall, run.cpu]);
  }
  return { result, runs };
}

const readJson = (path) => JSON.parse(fs.readFileSync(path, "utf8"));

const commands = {
  // powers of tau made here, for sizes without a published file
  async ptau(power, out) {
    const curve = await snarkjs.curves.getCurveFromName("bn128");
    const begun = { type: "mem" };
    const contributed = { type: "mem" };
    await snarkjs.powersOfTau.newAccumulator(curve, Number(power), begun, quiet);
    await snarkjs.powersOfTau.contribute(begun, contributed, "reference", "no secret: a benchmark", quiet);
    await snarkjs.powersOfTau.preparePhase2(contributed, out, quiet);
    return {};
  },

  // a proving key without any contribution, and one with
  async setup(r1cs, ptau, bare, contributed) {
    const made = await timed(() => snarkjs.zKey.newZKey(r1cs, ptau, bare, quiet));
    if (made.result === -1) throw new Error("snarkjs refuses this circuit or powers of tau");
    await snarkjs.zKey.contribute(bare, contributed, "reference", "no secret: a benchmark", quiet);
    return {
      run: [made.wall, made.cpu],
      bare: await snarkjs.zKey.exportVerificationKey(bare, quiet),
      contributed: await snarkjs.zKey.exportVerificationKey(contributed, quiet),
    };
  },

  // the steps of phase 2, one by one
  async first(r1cs, ptau, out) {
    const { result, cpu } = await timed(() => snarkjs.zKey.newZKey(r1cs, ptau, out, quiet));
    if (result === -1) throw new Error("snarkjs refuses this circuit or powers of tau");
    return { cpu };
  },

  async contribute(zkey, out, name) {
    const { result, cpu } = await timed(() => snarkjs.zKey.contribute(zkey, out, name, "no secret: a test", quiet));
    return { hash: Buffer.from(result).toString("hex"), cpu };
  },

  async beacon(zkey, out, name, value) {
    return { hash: Buffer.from(await snarkjs.zKey.beacon(zkey, out, name, value, 10, quiet)).toString("hex") };
  },

  // `snarkjs zkey verify` is `first`, and then this
  async follows(first, ptau, zkey) {
    const { result, cpu } = await timed(() => snarkjs.zKey.verifyFromInit(first, ptau, zkey, quiet));
    return { holds: result, cpu };
  },

  async prove(zkey, wtns, count) {
    const { result, runs } = await repeated(Number(count), () => snarkjs.groth16.prove(zkey, wtns, quiet));
    return { proof: result.proof, publics: result.publicSignals, runs };
  },

  async verify(vk, publics, proof, count) {
    const [key, values, points] = [readJson(vk), readJson(publics), readJson(proof)];
    const { result, runs } = await repeated(Number(count), () => snarkjs.groth16.verify(key, values, points, quiet));
    return { holds: result, runs };
  },

  async check(r1cs, wtns) {
    return { holds: await snarkjs.wtns.check(r1cs, wtns, silent) };
  },
};

async function main() {
  console.log = console.error; // snarkjs prints why it refuses a key, and stdout is for answers
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [command, ...args] = JSON.parse(line);
    const answer = await commands[command](...args).catch((error) => ({ error: `${error.stack || error}` }));
    await Promise.all(openFiles.splice(0).map((file) => file.close()));
    process.stdout.write(JSON.stringify(answer) + "\n");
  }
  process.exit(0); // snarkjs keeps its worker threads, and with them the process, alive
}

main().catch((error) => {
  process.stderr.write(`${error.stack || error}\n`);
  process.exit(1);
});
