import { commandsPage } from './commands.ts';
import { errorsPage } from './errors.ts';
import { metricsPage } from './metrics.ts';
import { packagePage } from './package.ts';
import { rightsPage } from './rights.ts';
import { settingsPage } from './settings.ts';

/** The pages of docs/reference by their paths, as the sources in the repository at `root` make them. */
export async function referencePages(root: string): Promise<Record<string, string>> {
  return {
    'docs/reference/commands.md': commandsPage(),
    'docs/reference/errors.md': errorsPage(),
    'docs/reference/metrics.md': await metricsPage(),
    'docs/reference/package.md': packagePage(root),
    'docs/reference/rights.md': rightsPage(),
    'docs/reference/settings.md': settingsPage(),
  };
}
