import type { VNode } from "preact";

const RING = "M3 12a9 9 0 1 0 18 0 9 9 0 1 0-18 0";
const PATHS = {
  overview: "M3 13h4l3-8 4 14 3-6h4",
  nodes: "M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01",
  placement: "M4 8h15l-4-4M20 16H5l4 4",
  backups: "M3 5h18v4H3zM5 9v11h14V9M10 13h4",
  groups: "m12 3 9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5",
  plugins: "m12 3 8 4v10l-8 4-8-4V7zM4 7l8 5 8-5M12 12v9",
  consumers: "M3 7h9M3 12h17l-4-4M20 12l-4 4M3 17h9",
  tenants: "M5 21V4h9v17M14 10h5v11M3 21h18M9 8h1M9 12h1M9 16h1",
  tokens: "M4 16a4 4 0 1 0 8 0 4 4 0 1 0-8 0M11 13l9-9M17 7l3 3",
  audit: "M9 6h11M9 12h11M9 18h11M4 6h1M4 12h1M4 18h1",
  configurations: "M5 3h9l5 5v13H5zM9 12h6M9 16h6",
  services: "M9 3h6v5H9zM3 16h6v5H3zM15 16h6v5h-6zM12 8v4M6 16v-4h12v4",
  namespaces: "M3 5h6l2 3h10v11H3z",
  good: `${RING}M8 12l3 3 5-6`,
  warning: "m12 4 9 16H3zM12 10v4M12 17h.01",
  bad: `${RING}M12 8v5M12 16h.01`,
  info: `${RING}M12 11v5M12 8h.01`,
  lock: "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3",
  empty: "M3 13l3-8h12l3 8v6H3zM3 13h5l1 3h6l1-3h5",
  menu: "M4 7h16M4 12h16M4 17h16",
  theme: `${RING}M12 3v18M12 9l5-4M12 15l8-7M12 21l9-8`,
};

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }): VNode {
  return (
    <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
