// The console's entry point. It uses only the public API.

import { loadBrand } from "./console/app/brand.js";
import { startRouter } from "./console/app/router.js";
import { drawShell } from "./console/app/shell.js";
import { identify } from "./console/app/sign-in.js";
import { watchStatus } from "./console/app/status.js";
import { client, isProvider } from "./console/lib/api.js";
import { reader } from "./console/lib/wording.js";
import { failure } from "./console/parts/section.js";

try {
  await loadBrand();
  await identify();
  reader.isStaff = isProvider();
  if (client.me.role === "agent") {
    const { drawDesk } = await import("./console/views/desk.js");
    drawDesk();
  } else {
    const { main, showStatus } = drawShell();
    watchStatus(showStatus);
    startRouter(main);
  }
} catch (error) {
  document.body.replaceChildren(failure(error, () => location.reload()));
}
