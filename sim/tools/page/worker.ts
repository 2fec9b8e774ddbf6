// The worker's script.

import { serve } from "./engine.ts";

serve(globalThis as unknown as Parameters<typeof serve>[0]);
