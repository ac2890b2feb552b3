/** Says where the nodes run. The playground, whose nodes run in this tab, changes it before it starts the web UI. */
export const host = { isPlayground: false };
