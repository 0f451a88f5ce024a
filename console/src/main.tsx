import "./styles/base.css";
import "./styles/shell.css";
import "./styles/controls.css";
import "./styles/content.css";
import "./styles/charts.css";
import { render } from "preact";
import { finishSignIn } from "./api/sso";
import { App } from "./shell/app";
import { restorePreferences } from "./shell/preferences";

void restorePreferences()
  .finally(finishSignIn)
  .finally(() => render(<App />, document.getElementById("app") ?? document.body));
