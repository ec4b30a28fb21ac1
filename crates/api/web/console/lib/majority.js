// Whether enough voting nodes answer, in plain words.

/** @param {Api.Status} status */
export function describeMajority({ quorum, voters, voters_seen: seen, message }) {
  const count = `${seen} of ${voters} voting nodes ${seen === 1 ? "answers" : "answer"}`;
  const advice = "Start each missing node, or check its network.";
  if (!quorum) {
    const cause = seen * 2 > voters ? "The nodes have no leader yet" : `Only ${count}, and ${Math.floor(voters / 2) + 1} are needed`;
    return `${cause}. No new call is taken and no change is stored meanwhile. ${advice}`;
  }
  if (seen < voters) return `${count}, which is enough to carry calls. ${advice} If one is lost for good, remove it with \`banyan node remove ID --force\`.`;
  if (message.includes("rejoining")) return "This node was taken for dead, and is joining the others again.";
  return voters === 1 ? "The only voting node answers." : `All ${voters} voting nodes answer.`;
}
