// Recordings in the console: the rights, the list, the player, the checksum and the deletion.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, truncateSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, test } from "node:test";

import { Window, launch } from "./browser.mjs";
import { Cluster, TOKEN, until } from "./cluster.mjs";
import { examine } from "./views.mjs";

const cluster = new Cluster();
const store = join(cluster.dir, "store");
const [HOUR, SHORT] = ["00000000000000a1", "00000000000000a2"];
const browser = await launch();

after(async () => {
  await browser.close();
  cluster.stop();
});

function write(name, content) {
  mkdirSync(dirname(join(store, name)), { recursive: true });
  writeFileSync(join(store, name), content);
}

/** Stores a silent stereo WAV file, and returns its line of `sha256sum`. */
function storeWave(name, seconds) {
  const header = Buffer.from("52494646ffffff7f57415645666d74201000000001000200401f0000007d00000400100064617461ffffff7f", "hex");
  header.writeUInt32LE(32_000 * seconds + 36, 4);
  header.writeUInt32LE(32_000 * seconds, 40);
  write(name, header);
  truncateSync(join(store, name), 44 + 32_000 * seconds);
  const line = execFileSync("sha256sum", [name], { cwd: store, encoding: "utf8" });
  write(`.banyan/files/${name}.sha256`, line);
  return line;
}

const isPlaying = ({ page }, from) => until("it plays", () => page.locator("audio").evaluate((audio, start) => audio.currentTime > start, from));

test("a supervisor gets the rights, and finds, plays, verifies, downloads and deletes recordings", async () => {
  storeWave(`2026-03-02/bakery/${HOUR}.wav`, 3600);
  const checksum = storeWave(`2026-03-01/bakery/${SHORT}.wav`, 20).slice(0, 64);
  for (const end of ["opus", "late-000000480000.opus"]) write(`2026-03-01/bank/00000000000000b1.${end}`, "OggS");
  await cluster.start(1, '[recording]\ndirectory = "store"');
  await cluster.apply('tenant = [{ name = "bakery" }]');

  const staff = await Window.open(browser, cluster.url(1));
  await staff.page.getByText("Use an API token instead").click();
  await staff.fill({ Token: TOKEN });
  await staff.click("Sign in");
  await staff.menu("Recordings");
  await staff.sees("late audio from 1:00");
  await examine(staff, "recordings");
  await staff.click(SHORT);
  await staff.sees(checksum);
  await staff.click("Play recording");
  await isPlaying(staff, 0);

  await cluster.banyan("token", "create", "archive");
  await staff.menu("Tokens");
  await staff.click("Rights");
  await (await staff.field("May delete recordings")).check();
  await examine(staff, "rights of a token");
  await staff.click("Save");
  await staff.page.getByRole("cell", { name: "delete", exact: true }).waitFor();
  await examine(staff, "tokens with rights");
  await staff.menu("Users");
  await staff.click("Add a user");
  await staff.fill({ Name: "supervisor", Customer: "bakery", Password: "generated" });
  await (await staff.field("May play recordings")).check();
  await examine(staff, "rights of a new user");
  await staff.click("Add");
  const password = await staff.page.locator("dialog pre").textContent();
  await staff.click("Done");
  await staff.page.getByRole("cell", { name: "play", exact: true }).waitFor();
  await examine(staff, "users with rights");

  const user = await Window.open(browser, cluster.url(1));
  const starts = [];
  user.page.on("request", (request) => request.resourceType() === "media" && starts.push(parseInt(request.headers().range.slice("bytes=".length))));
  await user.signIn("supervisor", password);
  await user.menu("Recordings");
  assert.deepEqual(await user.page.locator("tbody a").allTextContents(), [HOUR, SHORT]);
  await user.click(HOUR);
  await user.sees("SHA-256");
  assert.equal(await user.page.getByRole("button", { name: "Delete" }).count(), 0);
  await user.click("Play recording");
  await isPlaying(user, 0);
  await user.page.locator("audio").evaluate((audio) => (audio.currentTime = 3000));
  await isPlaying(user, 3000);
  assert.ok(starts.some((start) => start > 32_000 * 2900), `the ranges begin at ${starts}`);

  await cluster.banyan("user", "set", "supervisor", "--delete-recordings");
  await user.page.reload();
  await user.menu("Recordings");
  await user.fill({ "First day": "2026-03-01", "Last day": "2026-03-01" });
  await user.click("Search");
  await user.page.getByRole("link", { name: HOUR }).waitFor({ state: "detached" });
  await user.click(SHORT);
  await user.click("Play recording");
  await user.click("Verify");
  await user.sees("The file is as it was written");
  await examine(user, "recording");
  const [download] = await Promise.all([user.page.waitForEvent("download"), user.click("Download")]);
  assert.equal(download.suggestedFilename(), `${SHORT}.wav`);
  assert.equal(execFileSync("sha256sum", [await download.path()], { encoding: "utf8" }).slice(0, 64), checksum);
  const file = join(store, `2026-03-01/bakery/${SHORT}.wav`);
  truncateSync(file, 1000);
  await user.click("Verify");
  await user.sees("The file has changed");
  await user.click("Delete");
  await examine(user, "deletion of a recording");
  assert.ok(existsSync(file));
  await user.click("Delete");
  await user.sees("The recording is deleted");
  assert.ok(!existsSync(file));
  assert.deepEqual([...staff.errors, ...user.errors], []);
});
